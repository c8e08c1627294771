/**
 * Tells `docker stop` and `docker restart` from a container's own exit. Both begin alike, and an inspect between the two halves of
 * a restart shows an ordinary exit. Only the engine's events have the difference, and it keeps the last 256 of them.
 */
import { addAbortSignal, type Readable } from 'node:stream'
import type Dockerode from 'dockerode'
import { anySignal } from '../../../../base/async/any-signal.js'
import type { Engine } from '../engine.js'

/** `signalled`: the container has had a signal from outside, and may have exited for another reason, as after `kill -s HUP`. */
export type OutsideAction = 'signalled' | 'stopped' | 'killed'

interface ContainerEvent {
  readonly Action?: string
  readonly Actor?: { readonly Attributes?: { readonly signal?: string } }
}

/**
 * A restart begins its start at once, and from then on an inspect waits for the result. So this need not cover a slow start. It
 * delays the replacement of a container after `docker stop`.
 */
const restartWithinMs = 3_000
/**
 * How long a `stop` event may lag behind `die`. The engine sends it as soon as it has reported the exit, so it is usually there
 * already. The wait delays the report of an exit. It is longer for the code 0, where a missed `stop` is a false success.
 */
const [stopAfterSuccessMs, stopAfterFailureMs] = [250, 50]

/**
 * Resolves at once if the container was killed, and with undefined if it has exited by itself. Otherwise it gives a restart time
 * to start the container again, so inspect that afterwards. Never rejects.
 * @param onWait Called when that wait begins, possibly more than once.
 */
export async function awaitOutsideStart(
  engine: Engine,
  { Id, State }: Dockerode.ContainerInspectInfo,
  stopping: AbortSignal,
  onWait: () => void,
): Promise<OutsideAction | undefined> {
  const over = new AbortController()
  const timer = setTimeout(() => over.abort(), restartWithinMs)
  const signal = anySignal([stopping, over.signal])
  const filters = JSON.stringify({ container: [Id], event: ['kill', 'die', 'stop', 'start'] })
  let action: OutsideAction | undefined
  let [hasStart, hasEnded] = [false, false]
  let stopTimer: NodeJS.Timeout | undefined
  try {
    const query = { since: (Date.parse(State.StartedAt) / 1000).toFixed(3), filters }
    const input = addAbortSignal(signal, await engine.stream('GET', '/events', { query, signal }))
    for await (const { Action, Actor } of eventsIn(input)) {
      if (Action === 'start' && hasEnded) break
      hasStart ||= Action === 'start'
      hasEnded ||= Action === 'die' || Action === 'stop'
      if (Action === 'kill') action ??= Actor?.Attributes?.signal === '9' ? 'killed' : 'signalled'
      if (Action === 'stop') action = 'stopped'
      if (hasEnded && (action === 'signalled' || action === 'stopped')) {
        clearTimeout(stopTimer)
        onWait()
      } else if (Action === 'die') {
        // Without the run's `start`, the engine may have forgotten a `kill` too. Only the `stop` that follows can tell.
        if (hasStart) break
        stopTimer = setTimeout(() => over.abort(), State.ExitCode === 0 ? stopAfterSuccessMs : stopAfterFailureMs)
      }
    }
  } catch {
    // The time is up, or the engine has no events. What has been seen counts.
  } finally {
    clearTimeout(timer)
    clearTimeout(stopTimer)
  }
  return action
}

/** Destroys the stream when the loop is left. `readline` would leave it open, and throw its later errors as uncaught. */
async function* eventsIn(input: Readable): AsyncGenerator<ContainerEvent, void> {
  let rest = ''
  for await (const chunk of input.setEncoding('utf8')) {
    const lines = `${rest}${chunk}`.split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) yield JSON.parse(line) as ContainerEvent
  }
}
