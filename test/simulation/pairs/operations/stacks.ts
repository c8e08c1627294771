/**
 * Operations for the pairwise tests that deploy and roll back stacks on a simulated cluster: one that contains only the service
 * under test, and two that share a secret. `follow` runs the overlapping operation (`meanwhile`) while a command is in progress.
 * `evidence.succeeded(label, contradiction)` reports a false success if it is given a contradiction.
 */
import { isSkeinError, SkeinError } from '../../../../lib/base/errors.js'
import { namesUsed } from '../../../../lib/model/stacks/generations.js'
import type { Stack } from '../../../../lib/model/stacks/loaded-stack.js'
import { stackLabel } from '../../../../lib/model/stacks/stack-label.js'
import type { ControlCaller } from '../../../../lib/protocol/contract/control.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { DeployResult, StackEvent } from '../../../../lib/protocol/contract/stacks.js'
import type { LongCall } from '../../../../lib/protocol/contract/waiting.js'
import { clusterOver } from '../../../support/cluster-over.js'
import type { IssuedCommand } from '../simulation/operator.js'
import { stackOf } from '../simulation/set-up.js'
import { names, replicasMax, sideSpec, versionOf, withVersion } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { follow, type Operation } from './operation.js'

export const stacks = {
  'stack-deploy': {
    methods: ['releases.enter', 'releases.begin', 'releases.report', 'releases.leave'],
    needs: ['stack'],
    async play(sim, meanwhile) {
      const version = sim.operator.newVersion('good')
      // The stack files repeat the service's current settings.
      const issued = await issueStackCommand(
        sim,
        `stack deploy ${version}`,
        ({ spec }, call) => sim.cluster.stacks.deploy({ loaded: stackOf(withVersion(spec, sim.setting, version)) }, call),
        version,
      )
      await follow(sim, issued, meanwhile)
    },
  },
  /** A slow deploy is overtaken by a later one, and must then not report success. */
  'stack-race': {
    methods: ['releases.enter'],
    needs: ['stack'],
    async play(sim, meanwhile) {
      const { operator, cluster, setting, checker } = sim
      const [older, newer] = [operator.newVersion('good'), operator.newVersion('good')]
      const filesOf = ({ spec }: Service, version: string) => ({ loaded: stackOf(withVersion(spec, setting, version)) })
      const [begun, built, { caller }] = [Promise.withResolvers<void>(), Promise.withResolvers<boolean>(), sim.terminal]
      // Simulate a slow build by delaying the response after the deploy has taken its place in the order of deploys.
      const call: ControlCaller['call'] = async (method, params, head) => {
        const response = await caller.call(method, params, head)
        begun.resolve()
        if (!(await built.promise)) throw new SkeinError('ERR_SKEIN_ABORTED', 'the later deploy was refused', { what: method })
        return response
      }
      sim.record(`$ stack deploy ${older}, which is slow`)
      const attempt = { label: `stack deploy ${older}`, sinceMs: sim.time.nowMs }
      const slow = clusterOver({ ...caller, call }, sim.time.clock)
        .stacks.deploy(filesOf(await operator.read(), older))
        .then(
          () => checker.evidence.succeeded(attempt.label, { text: 'a later deploy has overtaken it' }),
          (error: unknown) => isSkeinError(error, 'ERR_SKEIN_ABORTED') || operator.failed(attempt, error),
        )
      await Promise.race([begun.promise, slow])
      const issued = await issueStackCommand(
        sim,
        `stack deploy ${newer}`,
        (before, call) => cluster.stacks.deploy(filesOf(before, newer), call),
        newer,
      )
      await follow(sim, issued, async () => {
        built.resolve(issued.isAccepted)
        await Promise.all([slow, meanwhile()])
      })
    },
  },
  /**
   * One stack changes a secret that another uses as external. The other's next deploy must pick up the new value, which is stored
   * under a new name.
   */
  'shared-secret': {
    methods: ['secrets.create'],
    shape: 'start-first',
    async play(sim, meanwhile) {
      const [owner, user, secret] = [`owner${sim.serial()}`, `user${sim.serial()}`, `password${sim.serial()}`]
      const deploy = async (stack: string, value?: string): Promise<string> => {
        sim.record(`$ stack deploy ${stack}, with ${value ?? 'an external'} secret`)
        const loaded = stackWithSecret(stack, secret, value)
        await sim.operator.insist(() => sim.cluster.stacks.deploy({ loaded }), stack)
        const { spec } = await sim.operator.insist(() => sim.cluster.services.get(`${stack}_app`))
        return namesUsed(spec, 'secret').join()
      }
      await deploy(owner, 'the first')
      await deploy(user)
      const [changed] = await Promise.all([deploy(owner, 'a new'), meanwhile()])
      const taken = await deploy(user)
      sim.checker.evidence.succeeded(`stack deploy ${user}`, taken === changed ? undefined : { text: `it keeps ${taken}` })
    },
  },
  'stack-rollback': {
    methods: ['releases.begin', 'releases.report'],
    needs: ['stack', 'history'],
    async play(sim, meanwhile) {
      // A stack rollback restores the settings of the earlier deploy, so stop expecting the current ones.
      sim.ledger.settings = {}
      const issued = await issueStackCommand(sim, 'stack rollback', (before, call) => {
        // Tell the checkers that the rollback may remove the replicas above the original count.
        sim.operator.limitsSlots(before, replicasMax)
        return sim.cluster.stacks.rollback(names.stack, call)
      })
      await follow(sim, issued, meanwhile)
    },
  },
} satisfies Record<string, Operation>

/** Without a value, the secret is external. */
function stackWithSecret(name: string, secret: string, value: string | undefined): Stack {
  const [spec, labels] = [sideSpec(`${name}_app`, 'v0-good'), { [stackLabel]: name }]
  const secrets = value === undefined ? [] : [{ name: secret, labels, data: Buffer.from(value) }]
  return { ...stackOf({ ...spec, labels, task: { ...spec.task, secrets: [secret] } }), name, secrets }
}

/** Issues a stack command, which counts as acknowledged at its first `waiting` event. */
function issueStackCommand(
  { operator, checker }: PairSimulation,
  label: string,
  run: (before: Service, call: LongCall<StackEvent>) => Promise<DeployResult>,
  version?: string,
): Promise<IssuedCommand> {
  return operator.give({
    label,
    version,
    replacesTasks: true,
    async write(before) {
      const waiting = Promise.withResolvers<void>()
      const ended = run(before, { onProgress: ({ type }) => type === 'waiting' && waiting.resolve() })
      await Promise.race([waiting.promise, ended])
      return { ended, service: await operator.read() }
    },
    rollsOut: ({ service }) => versionOf(service),
    wait: ({ ended }) => ended,
    contradiction: ({ service }) => checker.evidence.contradictionOf(service),
  })
}
