/**
 * Operations for the pairwise tests on a separate stack, `books`, whose app and cron job depend on an irreversible database
 * migration. Version N of the app needs schema N.
 *
 * `meanwhile` runs the overlapping operation, `operator.insist` retries a call until it succeeds, and `checker.finds` reports a
 * violation.
 */
import { isSkeinError } from '../../../../lib/base/errors.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import { ReleasesChecker } from '../checkers/releases.js'
import { stackOf } from '../simulation/set-up.js'
import { sideSpec } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Meanwhile, Operation } from './operation.js'

export const migrations = {
  'rollback-across-migration': withMigratingStack(async (books, meanwhile) => {
    for (const schema of [1, 2]) await books.deploy(schema)
    await Promise.all([books.rollBack(), meanwhile()])
    await books.expectVersion(1)
  }),
  'deploy-during-migration': withMigratingStack(async (books, meanwhile) => {
    await books.deploy(1, { wait: false })
    await books.migrates()
    await Promise.all([books.deploy(2), meanwhile()])
    await books.expectVersion(2)
  }),
  'failed-migration': withMigratingStack(async (books, meanwhile) => {
    await books.deploy(1)
    await Promise.all([books.deploy(2, { quality: 'broken' }), books.migrates().then(meanwhile)])
    await books.expectOldVersionWorks()
    await books.deploy(3)
    await books.expectVersion(3)
  }),
  'overtake-long-migration': withMigratingStack(async (books, meanwhile) => {
    await books.deploy(1)
    const stop = new AbortController()
    const first = books.deploy(2, { quality: 'long', signal: stop.signal })
    await books.migrates()
    stop.abort()
    await Promise.all([first.then(() => books.deploy(3)), meanwhile()])
    await books.expectVersion(3)
  }),
} satisfies Record<string, Operation>

/**
 * Builds an operation that runs on a new stack and checks it continuously. The stack is removed afterwards, because a failed
 * migration job would correctly stay listed as a problem.
 */
function withMigratingStack(play: (books: MigratingStack, meanwhile: Meanwhile) => Promise<void>): Operation {
  return {
    methods: ['releases.begin'],
    shape: 'stop-first',
    async play(sim, meanwhile) {
      const books = new MigratingStack(sim)
      let isOver = false
      const watched = sim.within(Number.POSITIVE_INFINITY, () => {
        books.checker.check()
        return isOver
      })
      await play(books, meanwhile)
      isOver = true
      await watched
      await sim.operator.insist(() =>
        sim.cluster.stacks.remove(books.name).catch((error: unknown) => {
          if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
        }),
      )
    },
  }
}

interface DeployOptions {
  readonly wait?: boolean
  /** Makes the migration fail, or run for 65 s instead of 2 s. */
  readonly quality?: 'broken' | 'long'
  readonly signal?: AbortSignal
}

class MigratingStack {
  readonly name: string
  /** Checks that migrations run one at a time and to their end, and that a call's outcome agrees with the stack's history. */
  readonly checker: ReleasesChecker
  readonly #sim: PairSimulation
  /** Whether the app depends on the migration through another service, rather than directly. */
  readonly #isIndirect: boolean
  #deployCount = 0

  constructor(sim: PairSimulation) {
    this.#sim = sim
    this.name = `books${sim.serial()}`
    this.checker = new ReleasesChecker(sim, this.name)
    this.#isIndirect = sim.time.between(0, 2) < 1
  }

  async deploy(schema: number, { wait = true, quality, signal }: DeployOptions = {}): Promise<void> {
    const [{ name }, { cluster }, services] = [this, this.#sim, this.#specsOf(schema, quality)]
    // The services in `held` must not be updated before the migration has succeeded. A first deploy is exempt, because it creates
    // every service at once.
    if (this.#deployCount++ > 0 && this.#sim.schemas.applied.has(`${name}_migrate`))
      this.checker.held = services.slice(1).map((spec) => spec.name)
    this.#sim.record(`$ stack deploy ${name}, with schema ${schema}${quality ? `, which is ${quality}` : ''}`)
    const loaded = { ...stackOf(services[0] as ServiceSpec), name, services }
    await this.#run(quality === 'broken' ? 'deploy a broken migration' : 'deploy a migration', (onProgress) =>
      cluster.stacks.deploy({ loaded }, { wait, signal, onProgress }),
    )
  }

  async rollBack(): Promise<void> {
    this.#sim.record(`$ stack rollback ${this.name}`)
    await this.#run('roll back across a migration', (onProgress) =>
      this.#sim.cluster.stacks.rollback(this.name, { to: 1, onProgress }),
    )
  }

  /** Waits up to ten seconds for a migration to be running. */
  async migrates(): Promise<void> {
    await this.#sim.within(10_000, () => this.#sim.running(`${this.name}_migrate`).length > 0)
  }

  async expectVersion(schema: number): Promise<void> {
    const [sim, version] = [this.#sim, `v${schema}-good`]
    const running = (): string =>
      sim
        .running(`${this.name}_app`)
        .map(({ program }) => program.version)
        .join()
    if (!(await sim.within(60_000, () => running() === version)))
      sim.checker.finds({ promise: 'releases', text: `${this.name} runs "${running()}" instead of ${version}` })
  }

  async expectOldVersionWorks(): Promise<void> {
    const [sim, { name }] = [this.#sim, this]
    await sim.operator.insist(() => sim.cluster.services.restart(`${name}_app`, { wait: true }), name)
    await this.expectVersion(1)
    const runs = (): number => sim.schemas.reports.filter((each) => each === `${name}_report v1-report`).length
    const before = runs()
    await sim.checker.expectWithin(30_000, () => runs() > before, {
      promise: 'releases',
      about: name,
      text: 'the cron job has stopped',
    })
  }

  /** Retries the call until it succeeds, is aborted or fails with the expected error. */
  async #run(label: string, call: Parameters<ReleasesChecker['checkCall']>[0]): Promise<void> {
    const { operator, time } = this.#sim
    const attempt = { label, sinceMs: time.nowMs, about: this.name }
    const once = () =>
      this.checker.checkCall(call).catch((error: unknown) => {
        if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) return
        // TASKS_EXHAUSTED means that the migration job failed. That is expected only of a broken migration.
        if (!isSkeinError(error, 'ERR_SKEIN_TASKS_EXHAUSTED') || label !== 'deploy a broken migration') throw error
        operator.failed(attempt, error)
      })
    await operator.insist(once, this.name)
  }

  /** The migration comes first. */
  #specsOf(schema: number, quality: DeployOptions['quality']): readonly ServiceSpec[] {
    const { name } = this
    const [labels, once] = [{ [stackLabel]: name }, { mode: { job: { completions: 1 } }, restart: { when: 'none' } } as const]
    const task = (tag: string) => ({ image: `registry.test/side:${tag}` })
    const dependsOn = [{ service: `${name}_migrate`, condition: 'service_completed_successfully' } as const]
    // An explicit deadline would rightly fail a deploy that waits for a long migration.
    const { progressDeadlineMs: _, ...update } = sideSpec('', '').update ?? {}
    const server = (key: string) => ({ ...sideSpec(`${name}_${key}`, `v${schema}-good`), update, labels, dependsOn })
    const mode = { ...once.mode, schedule: { cron: '*/10 * * * * *' } }
    return [
      { name: `${name}_migrate`, labels, task: task(`schema-${schema}${quality ? `-${quality}` : ''}`), ...once },
      { name: `${name}_report`, labels, task: task(`v${schema}-report`), ...once, mode, dependsOn },
      ...(this.#isIndirect ? [server('api'), { ...server('app'), dependsOn: [`${name}_api`] }] : [server('app')]),
    ]
  }
}
