/** FROZEN: the text of tasks' reasons in log entries, in messages between peers and clients, and in the driver interface. */
import type { PlacementObstacle, plainTaskCodes, TaskReason } from '../reasons/task.js'

const plainTexts: Readonly<Record<(typeof plainTaskCodes)[number], string>> = {
  'waiting-for-node': 'waiting for a node',
  assigned: 'assigned',
  accepted: 'accepted',
  preparing: 'preparing',
  prepared: 'prepared',
  started: 'started',
  adopted: 'taken over',
  'healthy-again': 'healthy again',
  'ready-again': 'ready again',
  'program-exited': 'fails its health check: its program has exited',
  finished: 'finished',
  stopped: 'stopped',
  'never-started': 'stopped before it started',
  displaced: 'assigned node no longer meets constraints',
  'peer-restarted': 'the peer restarted',
  'filled-disk': "was killed because it was filling its node's disk",
}

const byText = new Map(
  Object.entries({ ...plainTexts, starting: 'starting' }).map(([code, text]) => [text, Object.freeze({ code }) as TaskReason]),
)

/** A code, the prefix that identifies it, and the separator before a detail that is not empty. */
const prefixes = [
  ['health-check-failing', 'fails its health check', ': '],
  ['not-ready', 'not ready: ', ''],
  ['start-delayed', 'not started yet: ', ''],
  ['engine-lost', 'its Docker engine stopped or restarted', ': '],
  ['peer-stopped', 'the peer stopped', '; '],
  ['evicted', 'evicted: ', ''],
  ['fenced', 'fenced: ', ''],
  ['pulling-image', 'pulling ', ''],
  ['waiting-for-data', 'waits for its data: ', ''],
  ['update-blocked', 'not replaced by the new version', ': '],
  ['over-quota', 'was stopped because ', ''],
  ['unschedulable', 'no suitable node: ', ''],
] as const

/** The reasons whose detail is the whole text. The first match counts. */
const patterns = [
  ['node-gone', /^node .* is gone(?:,|$)/],
  ['node-lost', /^node \S+ (?:was removed|has been down for 24 hours)$|^the node was removed from the cluster/],
  ['restart-delayed', /^delayed by \d+ s/],
  ['move-blocked', /^cannot (?:follow|move away from) \S+: no suitable node/],
  ['timed-out', /^did not end within \d+ ms \(preDeploy/],
  ['image-unavailable', /^image \S+: (?:not found|access denied|wrong platform)/],
  ['mount-missing', /bind source path does not exist/],
  ['port-unavailable', /on node \S+ (?:is taken|needs privileges)/],
  ['node-unfit', /need the package dockerode|no space left on device/],
  ['out-of-memory', /out of memory/i],
] as const

/** The phrases by which the patterns of this file recognise the messages of the built-in drivers. The words around them may change. */
export const driverPhrases = {
  image: (image: string, failure: string) => `image ${image}: ${failure}`,
  imageMissing: 'not found',
  imageDenied: 'access denied',
  wrongPlatform: 'wrong platform',
  portTaken: (node: string) => `on node ${node} is taken`,
  portPrivileged: (node: string) => `on node ${node} needs privileges`,
  engineDown: 'is down',
  engineSlow: 'is slow',
  engineTooOld: 'Docker engine is too old',
  engineFull: 'Docker engine is full',
  outOfMemory: 'ran out of memory',
  frozen: 'the engine cannot unpause its container',
} as const

/** The messages that `apply` gives to the tasks of a node whose record it deletes. */
export const orphanText = {
  gone: (node: string) => `node ${node} is gone`,
  replaced: (node: string) => `node ${node} is gone, and another has its name`,
  removed: (node: string) => `node ${node} was removed`,
} as const

const obstaclePatterns = [
  ['node-unknown', /not heard of yet/],
  ['node-degraded', /silent or stopped/],
  ['engine-unavailable', / is (?:down|slow)/],
  ['engine-unfit', /Docker engine is (?:too old|full)/],
  ['cpu', /lacks? CPU/],
  ['memory', /lacks? memory/],
  ['port', / is taken on /],
] as const

const slowStartAdvice = '; a slow start needs a longer task.health.startPeriodMs'

export function legacyTaskText(reason: TaskReason): string {
  return reason.before === undefined ? textOf(reason) : `${textOf(reason)} before it was ${reason.before}`
}

function textOf(reason: TaskReason): string {
  switch (reason.code) {
    case 'placed':
      return `placed on ${reason.node}${reason.data === undefined ? '' : `, which has the ${reason.data}`}`
    case 'starting':
      return reason.allowedMs === undefined ? 'starting' : `starting; its health check allows ${reason.allowedMs / 1000} s`
    case 'never-healthy':
      return `not healthy within ${reason.allowedMs} ms: ${reason.detail}${slowStartAdvice}`
    case 'unhealthy':
      return `unhealthy after ${reason.failures} failed ${reason.failures === 1 ? 'probe' : 'probes'}: ${reason.detail}`
    case 'exited':
      return `exited with code ${reason.exitCode}`
    default: {
      if (reason.detail === undefined) return plainTexts[reason.code as keyof typeof plainTexts]
      const [, prefix = '', separator = ''] = prefixes.find(([code]) => code === reason.code) ?? []
      return reason.detail === '' ? prefix : prefix + separator + reason.detail
    }
  }
}

/** Text that matches nothing, such as a driver's own error, has the code `other`. */
export function parseTaskText(text: string): TaskReason {
  const reason = byText.get(text) ?? parseFields(text) ?? parsePrefix(text)
  return reason ?? { code: patterns.find(([, pattern]) => pattern.test(text))?.[0] ?? 'other', detail: text }
}

function parseFields(text: string): TaskReason | undefined {
  const [, node, data] = /^placed on ([^\s,]+)(?:, which has the (.+))?$/s.exec(text) ?? []
  if (node !== undefined) return data === undefined ? { code: 'placed', node } : { code: 'placed', node, data }
  const [, seconds] = /^starting; its health check allows (\d{1,12}) s$/.exec(text) ?? []
  if (seconds !== undefined) return { code: 'starting', allowedMs: Number(seconds) * 1000 }
  const [, exitCode] = /^exited with code (-?\d{1,15})$/.exec(text) ?? []
  if (exitCode !== undefined) return { code: 'exited', exitCode: Number(exitCode) }
  const [, failures, detail = ''] = /^unhealthy after (\d{1,15}) failed probes?: (.*)$/s.exec(text) ?? []
  if (failures !== undefined) return { code: 'unhealthy', failures: Number(failures), detail }
  const [, ms, rest = ''] = /^not healthy within (\d{1,15}) ms: (.*)$/s.exec(text) ?? []
  if (ms !== undefined) return { code: 'never-healthy', allowedMs: Number(ms), detail: rest.replace(slowStartAdvice, '') }
  const [, end, before] = /^(exited with code \S+|was killed because it .* disk) before it was (healthy|ready)$/.exec(text) ?? []
  return end === undefined ? undefined : { ...parseTaskText(end), before: before as 'healthy' | 'ready' }
}

function parsePrefix(text: string): TaskReason | undefined {
  const found = prefixes.find(([, prefix]) => text.startsWith(prefix))
  if (found === undefined) return undefined
  const [code, prefix, separator] = found
  const detail = text.slice(prefix.length + (text.startsWith(separator, prefix.length) ? separator.length : 0))
  return code === 'unschedulable' ? { code, obstacles: parseObstacles(detail), detail } : { code, detail }
}

/** The obstacles that a scheduler's explanation or a driver's status names. */
export function parseObstacles(text: string): readonly PlacementObstacle[] {
  return obstaclePatterns.filter(([, pattern]) => pattern.test(text)).map(([obstacle]) => obstacle)
}

/** Below feature level 7, only the text of `waiting-for-data` names the volume or the directory. */
export function namesData(text: string, source: string): boolean {
  const words = text.replaceAll(';', ' ')
  return words.includes(`volume ${source} `) || words.includes(`directory ${source} `)
}

/** Whether a task's text, or a fault that its driver reports, says that skein has failed to unpause its container. */
export function saysFrozen(text: string): boolean {
  return text.includes(driverPhrases.frozen)
}
