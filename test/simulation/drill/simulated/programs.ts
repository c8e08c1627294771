/**
 * Models the programs of examples/shop for simulated containers. The service's name and the image's tag decide whether a
 * container becomes healthy, hangs, crashes or completes.
 */
import type { Assigned } from '../../../../lib/runtime/drivers/driver.js'
import type { Time } from './time.js'

export const servers = ['db', 'cache', 'app', 'web'] as const
export type Server = (typeof servers)[number]

export interface Program {
  /** The service's name without the stack. */
  readonly name: string
  readonly role: Server | 'report' | 'migration' | 'kiosk'
  /** The image's tag, as `v3-slow`. */
  readonly version: string
  /** The values of its secrets, and its label. */
  readonly settings: string
  /** The path of the image's own VOLUME. */
  readonly volumePath?: string
}

/** What a program does after its start. */
export interface Behaviour {
  readonly afterMs: number
  readonly outcome: 'serves' | 'hangs' | 'crashes' | 'completes'
  /** Does the work of a program that completes. Returns whether it succeeded. */
  work?(): boolean
}

export const noteLabel = 'shop.note'

export function programOf({ serviceName = '', spec, secrets }: Assigned): Program {
  const name = serviceName.replace('shop_', '')
  const role = name.endsWith('-pre-deploy')
    ? 'migration'
    : ([...servers, 'kiosk' as const].find((each) => name.startsWith(each)) ?? 'report')
  const settings = [...[...secrets.values()].map((data) => Buffer.from(data).toString()), spec.container?.labels?.[noteLabel]]
  return { name, role, version: tagOf(spec.image), settings: settings.join(' ') }
}

export function tagOf(image = ''): string {
  return image.replace(/@.*/, '').replace(/.*:/, '')
}

/** The migration and the report complete even in a bad version. */
export function behaviourOf({ role, version }: Program, time: Time): Behaviour {
  const afterMs = time.between(100, 2_000)
  if (role === 'report' || role === 'migration') return { afterMs, outcome: 'completes' }
  if (version.endsWith('crashing')) return { afterMs, outcome: 'crashes' }
  if (version.endsWith('never-healthy')) return { afterMs, outcome: 'hangs' }
  return { afterMs: version.endsWith('slow') ? afterMs + 6_000 : afterMs, outcome: 'serves' }
}
