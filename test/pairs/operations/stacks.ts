/** The service as the only member of a stack, and stacks beside it. */
import { deferred } from '../../../lib/base/async/deferred.js'
import { isSkeinError, SkeinError } from '../../../lib/base/errors.js'
import { namesUsed } from '../../../lib/features/stacks/compose/generations.js'
import type { Stack } from '../../../lib/model/stacks/loaded-stack.js'
import { stackLabel } from '../../../lib/model/stacks/stack-label.js'
import type { ControlCaller } from '../../../lib/protocol/contract/control.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import type { DeployResult, StackEvent } from '../../../lib/protocol/contract/stacks.js'
import type { LongCall } from '../../../lib/protocol/contract/waiting.js'
import { clusterOver } from '../../support/cluster-over.js'
import type { Given } from '../world/operator.js'
import { stackOf } from '../world/set-up.js'
import { names, replicasMax, sideSpec, versionOf, withVersion } from '../world/shapes.js'
import type { World } from '../world/world.js'
import { follow, type Operation } from './operation.js'

export const stacks = {
  'stack-deploy': {
    verbs: ['releases.enter', 'releases.begin', 'releases.report', 'releases.leave'],
    needs: ['stack'],
    async play(world, meanwhile) {
      const version = world.operator.newVersion('good')
      // The files state the service's present settings.
      const given = await release(
        world,
        `stack deploy ${version}`,
        ({ spec }, call) => world.cluster.stacks.deploy({ loaded: stackOf(withVersion(spec, world.setting, version)) }, call),
        version,
      )
      await follow(world, given, meanwhile)
    },
  },
  'stack-race': {
    verbs: ['releases.enter'],
    needs: ['stack'],
    async play(world, meanwhile) {
      const { operator, cluster, setting, judge } = world
      const [older, newer] = [operator.newVersion('good'), operator.newVersion('good')]
      const filesOf = ({ spec }: Service, version: string) => ({ loaded: stackOf(withVersion(spec, setting, version)) })
      const [begun, built, { caller }] = [deferred(), deferred<boolean>(), world.terminal]
      // A delay after the deploy has taken its place stands in for a slow build.
      const call: ControlCaller['call'] = async (verb, params, head) => {
        const answer = await caller.call(verb, params, head)
        begun.resolve()
        if (!(await built.promise)) throw new SkeinError('ERR_SKEIN_ABORTED', 'the later deploy was refused', { what: verb })
        return answer
      }
      world.tell(`$ stack deploy ${older}, which is slow`)
      const attempt = { words: `stack deploy ${older}`, sinceMs: world.time.nowMs }
      const slow = clusterOver({ ...caller, call }, world.time.clock)
        .stacks.deploy(filesOf(await operator.read(), older))
        .then(
          () => judge.evidence.succeeded(attempt.words, { text: 'a later deploy has overtaken it' }),
          (error: unknown) => isSkeinError(error, 'ERR_SKEIN_ABORTED') || operator.failed(attempt, error),
        )
      await Promise.race([begun.promise, slow])
      const given = await release(
        world,
        `stack deploy ${newer}`,
        (before, call) => cluster.stacks.deploy(filesOf(before, newer), call),
        newer,
      )
      await follow(world, given, async () => {
        built.resolve(given.isAccepted)
        await Promise.all([slow, meanwhile()])
      })
    },
  },
  'shared-secret': {
    verbs: ['secrets.create'],
    shape: 'start-first',
    async play(world, meanwhile) {
      const [owner, user, secret] = [`owner${world.serial()}`, `user${world.serial()}`, `password${world.serial()}`]
      const deploy = async (stack: string, value?: string): Promise<string> => {
        world.tell(`$ stack deploy ${stack}, with ${value ?? 'an external'} secret`)
        const loaded = stackWithSecret(stack, secret, value)
        await world.operator.insist(() => world.cluster.stacks.deploy({ loaded }), stack)
        const { spec } = await world.operator.insist(() => world.cluster.services.get(`${stack}_app`))
        return namesUsed(spec, 'secret').join()
      }
      await deploy(owner, 'the first')
      await deploy(user)
      const [changed] = await Promise.all([deploy(owner, 'a new'), meanwhile()])
      const taken = await deploy(user)
      world.judge.evidence.succeeded(`stack deploy ${user}`, taken === changed ? undefined : { text: `it keeps ${taken}` })
    },
  },
  'stack-rollback': {
    verbs: ['releases.begin', 'releases.report'],
    needs: ['stack', 'history'],
    async play(world, meanwhile) {
      // This command asks for all settings of the earlier release.
      world.ledger.settings = {}
      const given = await release(world, 'stack rollback', (before, call) => {
        world.operator.limitsSlots(before, replicasMax)
        return world.cluster.stacks.rollback(names.stack, call)
      })
      await follow(world, given, meanwhile)
    },
  },
} satisfies Record<string, Operation>

/** Without a value, the secret is external. */
function stackWithSecret(name: string, secret: string, value: string | undefined): Stack {
  const [spec, labels] = [sideSpec(`${name}_app`, 'v0-good'), { [stackLabel]: name }]
  const secrets = value === undefined ? [] : [{ name: secret, labels, data: Buffer.from(value) }]
  return { ...stackOf({ ...spec, labels, task: { ...spec.task, secrets: [secret] } }), name, secrets }
}

/** A stack's command is acknowledged when it begins to wait. */
function release(
  { operator, judge }: World,
  words: string,
  run: (before: Service, call: LongCall<StackEvent>) => Promise<DeployResult>,
  version?: string,
): Promise<Given> {
  return operator.give({
    words,
    version,
    replacesTasks: true,
    async write(before) {
      const waiting = deferred()
      const ended = run(before, { onProgress: ({ type }) => type === 'waiting' && waiting.resolve() })
      await Promise.race([waiting.promise, ended])
      return { ended, service: await operator.read() }
    },
    rollsOut: ({ service }) => versionOf(service),
    wait: ({ ended }) => ended,
    doubt: ({ service }) => judge.evidence.doubtOf(service),
  })
}
