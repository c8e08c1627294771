/**
 * Cases for the comparison with Docker Swarm: placement, restarts, jobs, health checks and updates. The containers use their
 * host's network, where they start sooner.
 *
 * Each case's `file` is deployed on both Swarm and skein (the two sides), in version 1 and then 2, and the observations are
 * compared. `named` lists the expected differences, each with the warning that skein's deploy must print. A journal is the file
 * in which a service's tasks record their starts and signals.
 */
import { eventually } from '../../../../support/engine.js'
import { type Case, idle, image, on, type Side } from './side.js'

/** The command `life SECONDS CODE` records its start and its signals. It exits with CODE after SECONDS, or with 0 on SIGTERM. */
export const lifeScript = `#!/bin/sh
note() { echo "$1$VERSION" >>/journal/$NAME; }
trap 'note stop; exit 0' TERM
trap 'note signal' USR1
note start; sleep \${1:-9999} & until wait; do :; done; exit $2
`

function lifeService(deploy: object, args = '', version = 1) {
  const environment = { NAME: '{{.Service.Name}}', VERSION: String(version) }
  return { image, command: `life ${args}`, environment, volumes: ['$DIR/journal:/journal'], deploy }
}

const noRestart = { restart_policy: { condition: 'none' } }
/** The arguments of `life` with which version 2 fails after a second. */
const failsIn = (version: number): string => (version === 2 ? '1 1' : '')

/**
 * Returns the journals of the services in `lengths`, once each has that many entries. It first lets `pulse`, a service that keeps
 * exiting, restart twice more, so that a restart that must not happen has had its chance.
 */
async function settled(side: Side, lengths: Readonly<Record<string, number>>) {
  const read = () => Promise.all(Object.entries(lengths).map(async ([name, length]) => [name, await side.journal(name, length)]))
  await read()
  await side.journal('pulse', (await side.journal('pulse')).length + 2)
  return Object.fromEntries(await read()) as Record<string, readonly string[]>
}

export const lifecycleCases: Readonly<Record<string, Case>> = {
  restarts: {
    file: () => ({
      services: {
        pulse: lifeService({ restart_policy: { delay: '7s' } }, '1 0'),
        none: lifeService(noRestart, '1 1'),
        done: { ...lifeService({}, '1 0'), restart: 'on-failure' },
        twice: lifeService({ restart_policy: { delay: '1s', max_attempts: 1, window: '1h' } }, '1 1'),
        legacy: { ...lifeService({}, '1 0'), restart: 'no' },
      },
      networks: { default: { external: true, name: 'host' } },
    }),
    async observe(side) {
      const { legacy = [], ...rest } = await settled(side, { none: 1, done: 1, twice: 2, legacy: 1 })
      return { ...rest, legacy: legacy.length > 1 }
    },
    observeUpdate: async (side) => ({ retried: await settled(side, { none: 1 }) }),
    named: { legacy: /legacy: Swarm ignores `restart/ },
  },
  once: {
    file: (version) => ({
      services: {
        migrate: lifeService(noRestart, `1 ${version - 1}`, version),
        weekly: lifeService({ restart_policy: { delay: '168h' } }, '1 0', version),
      },
    }),
    observe: async (side) => ({ first: await settled(side, { migrate: 1, weekly: 1 }) }),
    observeUpdate: (side) => settled(side, { migrate: 2, weekly: 2 }),
  },
  jobs: {
    file: (version) => ({
      services: {
        pair: lifeService({ mode: 'replicated-job', replicas: 2 }, '1 0'),
        each: lifeService({ mode: 'global-job' }, '1 0'),
        failing: lifeService({ mode: 'replicated-job', restart_policy: { delay: '3s' } }, `0 ${2 - version}`),
      },
    }),
    async observe(side) {
      const { failing = [], ...rest } = await settled(side, { pair: 2, each: 3, failing: 4 })
      return { ...rest, keepsTrying: failing.length > 4 }
    },
    observeUpdate: async (side) => ({ repeated: await settled(side, { pair: 2 }) }),
    named: {
      keepsTrying: /failing.*: a job fails after 4 .*max_attempts: 0/,
      repeated: /pair: Swarm runs a job at every deploy/,
    },
  },
  health: {
    file: () => ({
      services: {
        checked: {
          ...lifeService({}),
          working_dir: '/tmp',
          healthcheck: {
            test: 'echo $$PWD $$VERSION >>/journal/$$NAME-check',
            interval: '5s',
            timeout: '30s',
            start_period: '1m',
          },
        },
        sick: { ...lifeService(noRestart), healthcheck: { test: 'false', interval: '2s', retries: 2 } },
        unchecked: { ...lifeService({}), healthcheck: { disable: true } },
      },
    }),
    observe: async (side) => ({
      context: (await side.journal('checked-check'))[0],
      isShown: (await side.inspect('checked')).State.Health !== undefined,
      ...(await settled(side, { checked: 1, sick: 2, unchecked: 1 })),
    }),
  },
  updates: {
    file: (version) => ({
      services: {
        serial: lifeService({ replicas: 2, update_config: { parallelism: 1, delay: '3s' } }, '', version),
        surge: lifeService({ update_config: { order: 'start-first' } }, '', version),
        deaf: { ...lifeService({}, '', version), stop_signal: 'SIGUSR1', stop_grace_period: '2s' },
        relabelled: lifeService({ labels: { version: String(version) } }),
        scaled: { ...idle, deploy: version === 1 ? { replicas: 2 } : {} },
      },
    }),
    observe: async (side) => ({ first: await settled(side, { serial: 2, surge: 1, deaf: 1, relabelled: 1 }) }),
    observeUpdate: async (side) => ({
      ...(await settled(side, { serial: 6, surge: 3, deaf: 3, relabelled: 1 })),
      scaled: (await side.containers('scaled')).length,
    }),
  },
  failures: {
    file(version) {
      const policy = { parallelism: 1, delay: '1s', order: 'stop-first', monitor: '10s', max_failure_ratio: 0 }
      const failing = (deploy: object) => lifeService({ restart_policy: { delay: '30s' }, ...deploy }, failsIn(version), version)
      return {
        services: {
          unset: failing({}),
          paused: failing({ update_config: { failure_action: 'pause' } }),
          back: failing({
            update_config: { ...policy, failure_action: 'rollback' },
            rollback_config: { ...policy, failure_action: 'pause' },
          }),
        },
      }
    },
    observe: async (side) => ({ first: await settled(side, { unset: 1, paused: 1, back: 1 }) }),
    async observeUpdate(side) {
      await eventually('the rollback has ended', async () => (await side.journal('back', 4)).at(-1) === 'start1')
      const journals = await settled(side, { unset: 3, paused: 3, back: 4 })
      return Object.fromEntries(Object.entries(journals).map(([name, entries]) => [name, entries.at(-1)]))
    },
  },
  placement: {
    file: () => ({
      services: {
        spread: { ...idle, deploy: { replicas: 4, placement: { preferences: [{ spread: 'node.labels.zone' }] } } },
        most: {
          ...idle,
          deploy: { replicas: 3, placement: { max_replicas_per_node: 1, constraints: ['node.role != manager'] } },
        },
        global: { ...idle, deploy: { mode: 'global', ...on(3) } },
        big: { ...idle, deploy: { resources: { reservations: { memory: '9000G' } } } },
        gpu: {
          ...idle,
          deploy: { resources: { reservations: { generic_resources: [{ discrete_resource_spec: { kind: 'gpu', value: 1 } }] } } },
        },
      },
    }),
    async observe(side) {
      await settled(side, {})
      const counts = Object.entries({ spread: 4, most: 2, global: 1, big: 0, gpu: 0 })
      return Object.fromEntries(await Promise.all(counts.map(async ([name, count]) => [name, await side.hosts(name, count)])))
    },
  },
}
