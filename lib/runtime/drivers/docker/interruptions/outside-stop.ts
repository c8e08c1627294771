/**
 * Tells `docker stop` and `docker restart` from a container's own exit. Both begin alike, and an inspect between the two halves of
 * a restart shows an ordinary exit. Only the engine's events have the difference, and it keeps the last 256 of them.
 */
import { constants } from 'node:os'
import { addAbortSignal, type Readable } from 'node:stream'
import type Dockerode from 'dockerode'
import type { Engine } from '../engine.js'

/** `killed`: it has had SIGKILL or a signal that asks it to exit. Other signals, as of `docker kill -s HUP`, do not count. */
export type OutsideAction = 'stopped' | 'killed'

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
 * Resolves with undefined if the container has exited by itself. If it was asked to exit, a restart gets time to start it again,
 * so inspect it afterwards. Never rejects.
 * @param onWait Called when that wait begins, possibly more than once.
 */
export async function awaitOutsideStart(
  engine: Engine,
  { Id, State, Config }: Dockerode.ContainerInspectInfo,
  stopping: AbortSignal,
  onWait: () => void,
): Promise<OutsideAction | undefined> {
  const over = new AbortController()
  const timer = setTimeout(() => over.abort(), restartWithinMs)
  const signal = AbortSignal.any([stopping, over.signal])
  const filters = JSON.stringify({ container: [Id], event: ['kill', 'die', 'stop', 'start'] })
  const exitSignals = ['TERM', 'INT', 'QUIT', (Config as { StopSignal?: string }).StopSignal || 'TERM'].map(signalNumber)
  let action: OutsideAction | undefined
  let [isUntouched, mayRestart, hasEnded] = [false, false, false]
  let stopTimer: NodeJS.Timeout | undefined
  try {
    const query = { since: (Date.parse(State.StartedAt) / 1000).toFixed(3), filters }
    const input = addAbortSignal(signal, await engine.stream('GET', '/events', { query, signal }))
    for await (const { Action, Actor } of eventsIn(input)) {
      if (Action === 'start' && hasEnded) break
      if (Action === 'start' || Action === 'kill') isUntouched = Action === 'start'
      const sent = Action === 'kill' ? Number(Actor?.Attributes?.signal) : 0
      hasEnded ||= Action === 'die' || Action === 'stop'
      mayRestart ||= Action === 'stop' || exitSignals.includes(sent)
      if (Action === 'stop') action = 'stopped'
      else if (mayRestart || sent === constants.signals.SIGKILL) action ??= 'killed'
      if (hasEnded && mayRestart) {
        clearTimeout(stopTimer)
        onWait()
      } else if (Action === 'die') {
        if (isUntouched) break
        // `docker stop` can send any signal, and the engine may have forgotten it with the `start`. Only a `stop` can tell.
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

/** Reads a signal as Docker does: a number, or a name with or without `SIG`. */
function signalNumber(signal: string): number {
  const name = `SIG${signal.toUpperCase().replace(/^SIG/, '')}`
  const [, end, offset = 0] = /^SIGRT(MIN|MAX)([-+]\d+)?$/.exec(name) ?? []
  if (end !== undefined) return (end === 'MIN' ? 34 : 64) + Number(offset)
  return constants.signals[name as NodeJS.Signals] ?? Number(signal)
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
