/**
 * The stack on which releases are model-checked. `api` awaits the job `migrate`, and `web` depends on `api`. The first release also
 * has `old`, which is pruned later, and `mail`, which nothing depends on. Later versions of `web` have a login, and give the path
 * `/admin` to the new service `admin`.
 */
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { stackOf } from '../../pairs/simulation/set-up.js'

/**
 * A stack file, as the image tag of each service. `migrate: 'v2'` migrates to schema 2, and `web: 'v2'` needs at least that.
 * `web: 'v2-hangs'` and `web: 'v2-crashes'` need no migration, and never work.
 */
export type Files = Readonly<Record<string, string>>

export interface Variant {
  /** `endless` retries the job without limit. `pre-deploy` has no job, and migrates in the pre-deploy task of `web`. */
  readonly migration?: 'endless' | 'pre-deploy'
  /** The first release also has `seed`, which runs once and overwrites the data. */
  readonly hasSeed?: true
  /** The properties that are not judged. */
  readonly ignored?: readonly string[] | undefined
}

export const [stack, host, passwords] = ['shop', 'shop.test', 'users']
export const paths = ['/', '/admin']
export const monitorMs = 1_000

export function firstFiles({ migration, hasSeed }: Variant): Files {
  const once = { ...(migration !== 'pre-deploy' && { migrate: 'v1' }), ...(hasSeed && { seed: 'v1' }) }
  return { ...once, api: 'v1', web: 'v1', old: 'v1', mail: 'v1' }
}

export function nameOf(key: string): string {
  return `${stack}_${key}`
}

export function isGood(version: string): boolean {
  return !version.includes('-')
}

export function schemaOf(version: string): number {
  return Number.parseInt(version.slice(1), 10)
}

/** Whether the stack file asks for a login before this version gets a request for the path. */
export function needsLogin(version: string, path: string): boolean {
  return path === '/admin' || version !== 'v1'
}

export function loadedOf(files: Files, variant: Variant): Stack {
  const services = Object.entries(files).map(([key, version]): ServiceSpec => {
    const common = { name: nameOf(key), labels: { [stackLabel]: stack }, task: { image: `registry.test/${key}:${version}` } }
    if (key === 'seed') return { ...common, restart: { when: 'none' }, update: { monitorMs } }
    if (key === 'migrate')
      return {
        ...common,
        mode: { job: { completions: 1 } },
        restart: { when: 'on-failure', delayMs: 500, attemptsMax: variant.migration === 'endless' ? 0 : 1 },
      }
    const task = { ...common.task, health: { command: ['healthy'], intervalMs: 30_000, startIntervalMs: 500 } }
    const update = { order: 'start-first', monitorMs, ...(!isGood(version) && { progressDeadlineMs: 8_000 }) } as const
    return { ...common, task, update, restart: { delayMs: 500 }, ...linksOf(key, files, variant) }
  })
  return { ...stackOf(services[0] as ServiceSpec), services }
}

function linksOf(key: string, files: Files, { migration }: Variant): Partial<ServiceSpec> {
  const routeTo = (path: string) => ({
    ...{ host, path, port: 80 },
    ...(needsLogin(files[key] ?? '', path) && { basicAuth: { secret: passwords } }),
  })
  const afterMigration = [{ service: nameOf('migrate'), condition: 'service_completed_successfully' } as const]
  if (key === 'api') return migration === 'pre-deploy' ? {} : { dependsOn: afterMigration }
  if (key === 'admin') return { dependsOn: [nameOf('api')], routes: [routeTo('/admin')] }
  if (key !== 'web') return {}
  return {
    dependsOn: [nameOf('api')],
    routes: (files.admin === undefined ? paths : ['/']).map(routeTo),
    ...(migration === 'pre-deploy' && { preDeploy: { command: ['migrate'] } }),
  }
}
