/**
 * (tables, command) → outcome and changes. Pure and deterministic: replicas that apply the same commands stay equal byte for byte.
 * Source: Docker Swarm's task model.
 */
import { SkeinError } from '../base/errors.js'
import type { Op, Outcome, StoreCommand } from '../model/command.js'
import { levelOf } from '../model/level.js'
import type { Change } from './changes.js'
import { Draft } from './draft.js'
import { foundCluster, raiseLevel, setAccess, setClusterSettings } from './nouns/cluster/ops.js'
import { checkKey, deleteKey, expireKeys, incrementKey, limitKey, putKey } from './nouns/kv/ops.js'
import { askClaim, dropClaim, endLease, openLease, recoverLeases } from './nouns/lease/ops.js'
import { endRun, skipTimes, startRun, succeedLate } from './nouns/lease/run-ops.js'
import {
  addPiece,
  appendCommand,
  openMachine,
  recordDigest,
  removeMachine,
  setVersion,
  switchCheckpoint,
} from './nouns/machine/ops.js'
import { createNetwork, removeNetwork } from './nouns/network/ops.js'
import {
  certifyNode,
  createNode,
  forgetNodes,
  keepOneManager,
  observeNode,
  removeNode,
  settleKey,
  updateNode,
} from './nouns/node/ops.js'
import { becomeRole, desireRole } from './nouns/node/role-ops.js'
import { createConfig, createSecret, removeConfig, removeSecret, updateConfig, updateSecret } from './nouns/payload/ops.js'
import { logIn, logOut } from './nouns/registry/ops.js'
import { markCertified } from './nouns/service/http-routes.js'
import { markPreDeployed, recordRun, recordSkipped, startJob } from './nouns/service/job-ops.js'
import {
  createService,
  noteEnsured,
  removeService,
  restartService,
  retireService,
  updateService,
  writeService,
} from './nouns/service/ops.js'
import { beginDrain, markProved, recordDrained, steerRollout, stepRollout } from './nouns/service/rollout-ops.js'
import { assignTasks, createTasks, desireTasks, observeTasks, recordProgress, removeTasks } from './nouns/task/ops.js'
import { adoptVolume, bindVolume, forgetVolume, markVolume, noteImageVolumes } from './nouns/volume/ops.js'
import { recordEvents } from './record-events.js'
import { requestsKept, type Tables } from './tables.js'

const handlers: { readonly [Name in Op['op']]: (draft: Draft, op: Extract<Op, { op: Name }>) => void } = {
  'cluster.found': foundCluster,
  'cluster.settings': setClusterSettings,
  'cluster.access': setAccess,
  'cluster.level': raiseLevel,
  'cluster.recover': (draft, op) => {
    keepOneManager(draft, op)
    recoverLeases(draft)
  },
  'node.create': createNode,
  'node.update': updateNode,
  'node.desire': desireRole,
  'node.become': becomeRole,
  'node.certify': certifyNode,
  'node.seen': settleKey,
  'node.status': observeNode,
  'node.remove': removeNode,
  'nodes.forget': forgetNodes,
  'service.create': createService,
  'service.update': updateService,
  'service.restart': restartService,
  'service.write': writeService,
  'service.certified': markCertified,
  'service.preDeployed': markPreDeployed,
  'job.start': startJob,
  'job.record': recordRun,
  'job.skip': recordSkipped,
  'service.proved': markProved,
  'service.remove': removeService,
  'service.retire': retireService,
  'rollout.step': stepRollout,
  'rollout.steer': steerRollout,
  'node.drain': beginDrain,
  'node.drained': recordDrained,
  'tasks.create': createTasks,
  'tasks.assign': assignTasks,
  'tasks.desire': desireTasks,
  'tasks.observe': observeTasks,
  'tasks.remove': removeTasks,
  'tasks.progress': recordProgress,
  'registry.login': logIn,
  'registry.logout': logOut,
  'volume.adopt': adoptVolume,
  'volume.forget': forgetVolume,
  'volume.bind': bindVolume,
  'service.imageVolumes': noteImageVolumes,
  'volume.mark': markVolume,
  'secret.create': createSecret,
  'secret.update': updateSecret,
  'secret.remove': removeSecret,
  'config.create': createConfig,
  'config.update': updateConfig,
  'config.remove': removeConfig,
  'lease.open': openLease,
  'lease.end': endLease,
  'claim.ask': askClaim,
  'claim.drop': dropClaim,
  'run.start': startRun,
  'run.end': endRun,
  'run.skip': skipTimes,
  'run.succeed': succeedLate,
  'machine.open': openMachine,
  'machine.append': appendCommand,
  'machine.piece': addPiece,
  'machine.switch': switchCheckpoint,
  'machine.version': setVersion,
  'machine.digest': recordDigest,
  'machine.remove': removeMachine,
  'network.create': createNetwork,
  'network.remove': removeNetwork,
  'service.ensured': noteEnsured,
  'events.add': () => undefined, // `recordEvents` adds them once the command has succeeded
  'kv.check': checkKey,
  'kv.lifetime': limitKey,
  'kv.increment': incrementKey,
  'kv.expire': expireKeys,
  'kv.put': putKey,
  'kv.delete': deleteKey,
}

export interface Applied {
  readonly outcome: Outcome
  /** One change per public object, for watchers. Empty if the command was refused or is a duplicate. */
  readonly changes: readonly Change[]
}

/**
 * Applies one committed command atomically at raft index `index`. If an operation is refused, the outcome gives the reason.
 * A `requestId` among the last `requestsKept` returns its first outcome and changes nothing.
 * @throws {SkeinBug} only when our own invariants are broken
 */
export function applyCommand(tables: Tables, command: StoreCommand, index: number, term = 0): Applied {
  tables.version = index
  const known = tables.outcomeOf(command.requestId)
  if (known !== undefined) return { outcome: known, changes: [] }
  const draft = new Draft(tables, index, command, term)
  const outcome = attempt(draft, command.ops)
  const changes = draft.changes()
  if (outcome.ok) recordEvents(draft, command)
  remember(tables, command.requestId, outcome)
  return { outcome, changes }
}

function attempt(draft: Draft, ops: readonly Op[]): Outcome {
  try {
    for (const op of ops) applyOp(draft, op)
    const { version, result } = draft
    return result === undefined ? { ok: true, version } : { ok: true, version, result }
  } catch (error) {
    draft.undo()
    if (!(error instanceof SkeinError)) throw error
    return { ok: false, code: error.code, message: error.message, detail: error.detail }
  }
}

function applyOp(draft: Draft, op: Op): void {
  if (!Object.hasOwn(handlers, op.op)) throw unknownOp(op)
  // The table pairs each name with its own handler; indexing by a union loses that.
  const handler = handlers[op.op] as (draft: Draft, op: Op) => void
  handler(draft, op)
}

function unknownOp(op: Op): SkeinError<'ERR_SKEIN_BAD_MESSAGE'> {
  const words = `operation ${String(op.op)}: unknown to this version; bring every manager to the same version`
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', words, { path: 'ops' })
}

function remember(tables: Tables, id: string, outcome: Outcome): void {
  const { counters, cluster } = tables
  // Do not store the message. Releases may word it differently, and their tables would diverge.
  const kept = outcome.ok || levelOf(cluster) < 2 ? outcome : { ...outcome, message: '' }
  tables.write({ kind: 'request', key: counters.requests % requestsKept, record: { id, outcome: kept } })
  tables.write({ kind: 'counters', key: '', record: { ...counters, requests: counters.requests + 1 } })
}
