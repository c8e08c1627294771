/** The commands and faults ("disturbances") of the release search. Each resolves once skein has accepted or refused it. */

import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Call } from '../../../../lib/protocol/contract/call.js'
import { type Files, host, nameOf } from './shop.js'
import type { Intervention, ReleaseSimulation } from './simulation.js'

export interface Disturbance {
  /** Default: always. */
  isPossible?(sim: ReleaseSimulation): boolean
  happen(sim: ReleaseSimulation): Promise<unknown>
}

const hasOpenCall = ({ openCall }: ReleaseSimulation): boolean => openCall !== undefined
const isMigrating = ({ migration }: ReleaseSimulation): boolean => migration !== undefined

export const disturbances: Readonly<Record<string, Disturbance>> = {
  /** A new migration and a new `web`. `/admin` moves to `admin`, and `old` is pruned. */
  deploy: {
    happen(sim) {
      const admin = sim.variant.migration === 'pre-deploy' ? {} : { admin: sim.workingCopy.admin ?? nextVersion(sim) }
      return sim.release('deploy', edit(sim, { ...pruned(migrated(sim)), ...admin }), { prune: true })
    },
  },
  /** A new migration and a new `web`, without a wait. */
  'deploy detached': { happen: (sim) => sim.release('deploy detached', edit(sim, migrated(sim)), { wait: false }) },
  'deploy hangs': {
    happen: (sim) => sim.release('deploy hangs', edit(sim, { ...sim.workingCopy, web: `${nextVersion(sim)}-hangs` })),
  },
  /** Only drops `old`. */
  'deploy prune': { happen: (sim) => sim.release('deploy prune', edit(sim, pruned(sim.workingCopy)), { prune: true }) },
  'deploy mail': {
    happen: (sim) =>
      sim.release('deploy mail', edit(sim, { ...sim.workingCopy, mail: nextVersion(sim) }), { services: ['mail'] }),
  },
  rollback: { happen: (sim) => sim.release('rollback', undefined) },
  'ctrl-c': { isPossible: hasOpenCall, happen: (sim) => giveUp(sim, () => sim.openCall?.stop.abort()) },
  /** `play` has given the call the deadline that expires now. */
  timeout: { isPossible: hasOpenCall, happen: (sim) => giveUp(sim, () => undefined) },
  'fail migration': { isPossible: isMigrating, happen: (sim) => crashMigration(sim, 'fails') },
  /** The migration crashes once. Where retries are unlimited, the next one takes longer than a progress deadline. */
  'retry migration': {
    isPossible: (sim) => isMigrating(sim) && sim.variant.migration !== 'pre-deploy',
    happen: (sim) => crashMigration(sim, sim.variant.migration === 'endless' ? 'is slow' : undefined),
  },
  /** The leader's process is killed and starts again. Its containers keep running. */
  elect: {
    async happen(sim) {
      const { leader } = sim
      sim.elections++
      sim.record(`FAULT the leader ${leader?.name} crashes`)
      leader?.killPeer()()
      await sim.within(30_000, () => sim.leader !== undefined)
    },
  },
  'route web': update('web', (spec) => ({
    ...spec,
    routes: [...(spec.routes ?? []), { host: `www${spec.routes?.length}.${host}` }],
  })),
  ...Object.fromEntries(
    ['migrate', 'api', 'web', 'admin', 'old', 'mail'].flatMap((key) => [
      [
        `update ${key}`,
        update(key, (spec) => ({ ...spec, task: { ...spec.task, env: { EDIT: `${spec.task.env?.EDIT ?? ''}+` } } })),
      ],
      [`restart ${key}`, command('restart', key, ({ cluster }, call) => cluster.services.restart(nameOf(key), call))],
      [`stop ${key}`, command('stop', key, ({ cluster }, call) => cluster.services.stop(nameOf(key), call))],
    ]),
  ),
}

/** An update, restart or stop of any service, and a new domain for `web`. */
export const serviceCommands = Object.keys(disturbances).filter((name) => /^(route|update|restart|stop) /.test(name))

export function nextVersion({ calls }: ReleaseSimulation): string {
  return `v${calls.length + 1}`
}

function edit(sim: ReleaseSimulation, files: Files): Files {
  sim.workingCopy = files
  return files
}

function migrated(sim: ReleaseSimulation): Files {
  return { ...sim.workingCopy, ...(sim.workingCopy.migrate && { migrate: nextVersion(sim) }), web: nextVersion(sim) }
}

function pruned({ old: _old, seed: _seed, ...files }: Files): Files {
  return files
}

async function giveUp(sim: ReleaseSimulation, act: () => void): Promise<void> {
  const call = sim.openCall
  act()
  await sim.within(3_000, () => call?.end !== undefined || call === undefined)
}

async function crashMigration(sim: ReleaseSimulation, trouble: 'fails' | 'is slow' | undefined): Promise<void> {
  const { migration, time } = sim
  if (migration === undefined) return
  const { version } = migration.program
  // A job with a limit has one retry.
  const isLast = trouble === 'fails' || (trouble === undefined && sim.checker.crashes.includes(version))
  if (trouble !== undefined) sim.troubles.set(version, trouble)
  if (isLast) sim.interventions.push({ action: 'fail', key: 'migrate', atMs: time.nowMs, warnings: [] })
  sim.checker.crashes.push(version)
  sim.hosts.find(({ engine }) => engine.containers.has(migration))?.engine.crash(migration)
}

function update(key: string, change: (spec: ServiceSpec) => ServiceSpec): Disturbance {
  return command('update', key, ({ cluster }, call) => cluster.services.update(nameOf(key), change, call))
}

function command(
  action: Intervention['action'],
  key: string,
  send: (sim: ReleaseSimulation, call: Call) => Promise<object>,
): Disturbance {
  return {
    isPossible: (sim) => sim.leader?.peer?.manager.store.view().serviceByName(nameOf(key)) !== undefined,
    async happen(sim) {
      const wasWritten = (await sim.deployed())[key] === sim.releases.at(-1)?.files[key]
      const intervention: Intervention = { action, key, wasWritten, atMs: sim.time.nowMs, warnings: [] }
      sim.record(`$ ${action} ${key}`)
      sim.interventions.push(intervention)
      const end = await sim.endOf(action, send(sim, { onWarning: (text) => sim.warn(intervention.warnings, text) }))
      if (end !== 'succeeded') sim.interventions.splice(sim.interventions.indexOf(intervention), 1)
    },
  }
}
