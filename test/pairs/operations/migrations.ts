/** A stack beside the service, whose app waits for an irreversible migration. */
import { isSkeinError } from '../../../lib/base/errors.js'
import type { ServiceSpec } from '../../../lib/model/spec/service.js'
import { stackLabel } from '../../../lib/model/stacks/stack-label.js'
import type { Container } from '../../drill/simulated/engine.js'
import { stackOf } from '../world/set-up.js'
import { sideSpec } from '../world/shapes.js'
import type { World } from '../world/world.js'
import type { Operation } from './operation.js'

export const migrations = {
  'rollback-across-migration': {
    verbs: ['releases.begin'],
    shape: 'stop-first',
    async play(world, meanwhile) {
      const stack = `books${world.serial()}`
      for (const schema of [1, 2]) await deploy(world, stack, schema, { wait: true })
      world.tell(`$ stack rollback ${stack}`)
      const attempt = { words: 'roll back across a migration', sinceMs: world.time.nowMs, about: stack }
      const rollBack = () =>
        world.cluster.stacks.rollback(stack, { to: 1 }).catch((error: unknown) => {
          if (!isSkeinError(error, 'ERR_SKEIN_TASKS_EXHAUSTED')) throw error
          world.operator.failed(attempt, error)
        })
      await Promise.all([world.operator.insist(rollBack, stack), meanwhile()])
      await expectVersion(world, stack, 'v1-good')
    },
  },
  'deploy-during-migration': {
    verbs: ['releases.begin'],
    shape: 'stop-first',
    async play(world, meanwhile) {
      const stack = `books${world.serial()}`
      await deploy(world, stack, 1, { wait: false })
      await world.within(10_000, () => world.running(`${stack}_migrate`).length > 0)
      const [migration] = world.running(`${stack}_migrate`)
      if (migration !== undefined) void expectCompletion(world, migration)
      await Promise.all([deploy(world, stack, 2, { wait: true }), meanwhile()])
      await expectVersion(world, stack, 'v2-good')
    },
  },
} satisfies Record<string, Operation>

async function deploy(world: World, name: string, schema: number, o: { readonly wait: boolean }): Promise<void> {
  const labels = { [stackLabel]: name }
  const task = { image: `registry.test/side:schema-${schema}` }
  const job: ServiceSpec = { name: `${name}_migrate`, labels, task, mode: { job: { completions: 1 } }, restart: { when: 'none' } }
  const dependsOn = [{ service: job.name, condition: 'service_completed_successfully' } as const]
  const services = [job, { ...sideSpec(`${name}_app`, `v${schema}-good`), labels, dependsOn }]
  world.tell(`$ stack deploy ${name}, with schema ${schema}`)
  await world.operator.insist(() => world.cluster.stacks.deploy({ loaded: { ...stackOf(job), name, services } }, o), name)
}

async function expectCompletion(world: World, migration: Container): Promise<void> {
  const hosts = [world.hostOf(migration)]
  if ((await migration.exit.promise) !== 0)
    world.judge.finds({
      promise: 'data',
      kind: 'killed-migration',
      hosts,
      text: `${migration.program.name} is killed while it runs`,
    })
}

/** Removes the stack afterwards, because its failed job is rightly listed as a problem. */
async function expectVersion(world: World, stack: string, version: string): Promise<void> {
  const running = (): string =>
    world
      .running(`${stack}_app`)
      .map(({ program }) => program.version)
      .join()
  if (!(await world.within(60_000, () => running() === version)))
    world.judge.finds({ promise: 'settling', text: `${stack} runs "${running()}" instead of ${version}` })
  await world.operator.insist(() =>
    world.cluster.stacks.remove(stack).catch((error: unknown) => {
      if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    }),
  )
}
