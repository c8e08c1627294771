/**
 * The stack that the simulated drill (a seeded chaos test) deploys: `examples/shop`, read once and then edited in memory. `Files`
 * holds the settings that the drill's steps change.
 */
import { readFile } from 'node:fs/promises'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { loadStack } from '../../../../lib/features/stacks/compose/load.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'
import { noteLabel, type Server } from './programs.js'

/** What one service is asked to run. */
export interface Wanted {
  readonly name: string
  readonly version: string
  readonly replicas: number
  /** The value of the app's secret `receipt_key`. `label` is the value of a container label. */
  readonly secret?: string
  readonly label?: string
}

export type Files = Readonly<Record<Server, Wanted>>

export const firstFiles: Files = {
  db: { name: 'db', version: 'v0', replicas: 1 },
  cache: { name: 'cache', version: 'v0', replicas: 1 },
  app: { name: 'app', version: 'v0', replicas: 2, secret: 'key0', label: 'note0' },
  web: { name: 'web', version: 'v0', replicas: 2 },
}

/** A rename changes between two names. */
export function otherName(name: string): string {
  return name.endsWith('2') ? name.slice(0, -1) : `${name}2`
}

const shopDir = fileURLToPath(new URL('../../../../../examples/shop/', import.meta.url))
const stacks = new Map<string, Stack>()

/** Loads the stack for each combination of service names. It reads the real disk, so it must finish before virtual time starts. */
export async function loadShop(): Promise<void> {
  for (const app of ['app', 'app2'])
    for (const web of ['web', 'web2']) {
      const read = async (path: string): Promise<Uint8Array> => {
        if (path.includes('/secrets/')) return Buffer.from('password')
        const text = await readFile(`${shopDir}${basename(path)}`, 'utf8')
        return Buffer.from(text.replaceAll('  app:', `  ${app}:`).replaceAll('  web:', `  ${web}:`))
      }
      if (stacks.has(app + web)) continue
      // Without its paths, a deploy does not look at the real disk.
      stacks.set(app + web, { ...(await loadStack(['/srv/shop/compose.yaml'], { read })), paths: [] })
    }
}

export function stackOf(files: Files): Stack {
  const { app, web } = files
  const stack = stacks.get(app.name + web.name) as Stack
  const edit = (spec: ServiceSpec): ServiceSpec => {
    const wanted = Object.values(files).find(({ name }) => spec.name === `shop_${name}`)
    // The report job has no entry in `files`, and uses the app's version.
    const image = `registry.test/${spec.task.image?.replace(/:.*/, '')}:${(wanted ?? app).version}`
    const labelled = wanted?.label && { container: { ...spec.task.container, labels: { [noteLabel]: wanted.label } } }
    // One probe in place of three takes as long to fail a container, and saves a tenth of a seed's cost.
    const probed = spec.task.health && { health: { ...spec.task.health, intervalMs: 6_000, retries: 1 } }
    const canary = { routes: [{ host: 'canary.test', port: 3000 }], update: { canary: { percent: 50, promote: 600_000 } } }
    return {
      ...spec,
      ...(wanted?.version.endsWith('faulty') && canary),
      ...(wanted && { mode: { replicas: wanted.replicas } }),
      task: { ...spec.task, image, ...labelled, ...probed },
    }
  }
  const secrets = stack.secrets.map((secret) =>
    secret.name.includes('receipt_key') ? { ...secret, data: Buffer.from(app.secret ?? '') } : secret,
  )
  return { ...stack, builds: [], services: stack.services.map(edit), secrets }
}
