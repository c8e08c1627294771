import { SkeinError } from '../../base/errors.js'

export interface StopOptions {
  /** Moves this node's tasks elsewhere first. */
  readonly drain?: boolean
  /** Bounds the drain. Default 30,000. */
  readonly timeoutMs?: number
  /** `keep` leaves containers running for the next start, for which the cluster waits 60 s. Other tasks always stop. Default 'stop'. */
  readonly tasks?: 'stop' | 'keep'
}

/** The error for options that cannot be followed, if any. `dir` is the peer's data directory. */
export function refuseStop({ drain, tasks = 'stop' }: StopOptions, dir: string | undefined): SkeinError | undefined {
  const refusal = (words: string): SkeinError =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', `stop: tasks: ${words}`, { option: 'tasks', got: tasks })
  if (tasks === 'stop') return undefined
  if (tasks !== 'keep') return refusal(`expected 'stop' or 'keep', got ${String(tasks)}`)
  if (drain) return refusal("'keep' and drain exclude each other; choose one")
  return dir === undefined
    ? refusal("'keep' needs a peer with a dir, because no later start could take the containers over")
    : undefined
}
