/**
 * The stack on which releases are checked. `web` needs a migration, `report` is a scheduled job that depends on `web`, and `seed`
 * fills the database once. They log in to the database with a secret of the stack `vault`.
 */
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { stackOf } from '../../pairs/simulation/set-up.js'
import { type Files, schemaOf } from './oracle.js'

/** The words that begin a history choose its variant of the stack. The first of each list is the default. */
export const traits = {
  migration: ['job', 'pre-deploy'],
  /** `none` and `on-failure` are the restart conditions of an ordinary service. */
  seed: ['no seed', 'seed job', 'seed none', 'seed on-failure'],
  cron: ['no cron', 'cron'],
  /** Whether a deploy builds the image of `web`. */
  image: ['pulled', 'built'],
  level: ['level 11', 'level 10'],
} as const
export type Variant = { readonly [Trait in keyof typeof traits]: (typeof traits)[Trait][number] }

export const [stack, host, web, volume] = ['shop', 'shop.test', 'shop_web', 'shop_data']
export const paths = ['/', '/admin', '/metrics']
export const rule = { allow: ['10.0.0.0/8'] }
const [password, monitorMs] = ['vault_password', 500]

export function shopOf({ version, replicas, hasSeed, rules, hasAdmin }: Files, { migration, seed, cron, image }: Variant): Stack {
  const service = (
    key: string,
    tag: string,
    more: Partial<ServiceSpec>,
    task: object = { secrets: [password] },
  ): ServiceSpec => ({
    ...{ name: `${stack}_${key}`, labels: { [stackLabel]: stack }, task: { image: `registry.test/${key}:${tag}`, ...task } },
    ...more,
  })
  const health = { command: ['healthy'], intervalMs: 600_000, startIntervalMs: 200 }
  const server = { update: { order: 'start-first', monitorMs, progressDeadlineMs: 8_000 } } as const
  const job = { mode: { job: { completions: 1 } }, restart: { when: 'none' } } as const
  const routeTo = (path: string) => ({ host, path, port: 80, ...(rules.includes(path) && rule) })
  const migrates: Partial<ServiceSpec> =
    migration === 'job'
      ? { dependsOn: [{ service: 'shop_migrate', condition: 'service_completed_successfully' }] }
      : { preDeploy: { command: ['migrate'] } }
  const routes = paths.filter((path) => !hasAdmin || path !== '/admin').map(routeTo)
  const once = { restart: { when: seed === 'seed none' ? 'none' : 'on-failure' }, update: { monitorMs } } as const
  const services = [
    service('db', 'v1', { update: { monitorMs } }, { mounts: [{ type: 'volume', source: volume, target: '/data' }] }),
    migration === 'job' && service('migrate', `v${schemaOf(version)}`, job),
    hasSeed && service('seed', 'v1', seed === 'seed job' ? job : once),
    service('web', version, { ...server, ...migrates, mode: { replicas }, routes }, { secrets: [password], health }),
    hasAdmin && service('admin', 'v1', { ...server, routes: [routeTo('/admin')] }, { health }),
    cron === 'cron' &&
      service('report', version, { ...job, mode: { ...job.mode, schedule: { cron: '* * * * *' } }, dependsOn: [web] }),
  ].filter((each) => each !== false)
  const builds =
    image === 'built' ? [{ service: web, context: '.', files: { Dockerfile: Buffer.from('FROM scratch') }, hasImage: true }] : []
  return { ...stackOf(services[0] as ServiceSpec), name: stack, services, builds }
}

/** The owner of the password. Its service need not run. */
export function vaultOf(value: number): Stack {
  const labels = { [stackLabel]: 'vault' }
  const spec = {
    name: 'vault_user',
    labels,
    mode: { replicas: 0 },
    task: { image: 'registry.test/user:v1', secrets: [password] },
  }
  return { ...stackOf(spec), name: 'vault', secrets: [{ name: password, labels, data: Buffer.from(String(value)) }] }
}
