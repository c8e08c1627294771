/** `skein compose up` without `--detach`: follows the logs from the deploy until the services have ended, and stops them at Ctrl-C. */
import { isSkeinError } from '../../../../base/errors.js'
import { pause } from '../../../../base/pause.js'
import { retryClassOf } from '../../../../base/retry.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { LogPosition } from '../../../../model/tasks/log-position.js'
import type { StackLogLine } from '../../../../protocol/contract/insight/stack-logs.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { CliSession } from '../../session.js'
import { printStackLines } from '../stacks/stack-logs.js'
import { changeServices } from '../stacks/stack-stop.js'
import { hasEnded } from './deployed.js'
import { implicitContext } from './remote.js'

const pollMs = 1_000

/** @param selected As in Compose, the named services without their dependencies. */
export async function inForeground(
  session: CliSession,
  stack: string,
  selected: readonly string[],
  deploy: () => Promise<ExitCode>,
): Promise<ExitCode> {
  const { deps, output } = session
  // Ctrl-C leaves the services running if the cluster comes from a saved context that the command line does not name.
  const stopsOnInterrupt = implicitContext(session) === undefined
  const over = new AbortController()
  const lines = linesUntil(over.signal, session, { stack, selected, sinceMs: deps.clock.wallMs() })
  const follow = (): Promise<ExitCode> => {
    const printing = printStackLines(session, stack, lines, { follow: true })
    printing.catch(() => undefined) // it is awaited only after the deploy
    return printing
  }
  // With JSON output, the deploy's result is the first value.
  let following = output.options.format === 'table' && selected.length > 0 ? follow() : undefined
  session.isPrintingLogs = following !== undefined
  // Set after an interrupt. A "repair" is clean-up that the CLI waits for before it exits, and this function ends it.
  let endRepair: (() => void) | undefined
  // A closed pipe or terminal leaves the services running, as in Compose.
  const forget = deps.onSignal((signal) => {
    if (stopsOnInterrupt && (signal === 'SIGINT' || signal === 'SIGTERM')) endRepair ??= session.beginRepair()
  })
  try {
    const code = await deploy()
    if (code !== exitCodes.done || selected.length === 0) return code
    output.print(
      stopsOnInterrupt
        ? 'following the logs; Ctrl-C stops the services'
        : 'following the logs; Ctrl-C leaves the services running',
    )
    following ??= follow()
    return await Promise.race([following, untilEnded(session, stack, selected)])
  } finally {
    over.abort()
    await following?.catch(() => undefined) // for the last lines
    forget()
    if (endRepair !== undefined) await stop(session, stack, selected).finally(endRepair)
  }
}

/** Follows the logs while the deploy is still creating the services. After `over`, it reads the lines that were still under way. */
async function* linesUntil(
  over: AbortSignal,
  session: CliSession,
  { stack, selected, sinceMs }: { readonly stack: string; readonly selected: readonly string[]; readonly sinceMs: number },
): AsyncGenerator<StackLogLine> {
  const { stacks } = await session.cluster()
  const position = new LogPosition({ sinceMs })
  async function* read(follow: boolean, signal: AbortSignal): AsyncGenerator<StackLogLine> {
    try {
      // The option `services` would reject the names of those that do not exist yet.
      for await (const line of stacks.logs(stack, { follow, signal, since: new Date(position.request().sinceMs) }))
        if (selected.includes(line.service) && position.isNew(line)) yield line
    } catch (error) {
      if (!signal.aborted && !isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') && retryClassOf(error) === undefined) throw error
    }
  }
  const signal = AbortSignal.any([over, session.signal])
  while (!signal.aborted) {
    yield* read(true, signal)
    await pause(session.deps.clock, pollMs, signal)
  }
  if (!session.signal.aborted) yield* read(false, session.signal)
}

async function untilEnded(session: CliSession, stack: string, names: readonly string[]): Promise<ExitCode> {
  const wait = () => pause(session.deps.clock, pollMs, session.signal).then(() => session.signal.throwIfAborted())
  const isOver = () =>
    deployedServices(session, stack, names).then(
      (services) => services.every(hasEnded),
      (error: unknown) => retryClassOf(error) === undefined && Promise.reject(error),
    )
  while (!(await isOver())) await wait()
  return exitCodes.done
}

async function stop({ deps, options }: CliSession, stack: string, names: readonly string[]): Promise<void> {
  await using session = new CliSession(deps, options)
  session.output.print('stopping the services; press Ctrl-C again to stop waiting')
  const deployed = (await deployedServices(session, stack, names)).map(({ name }) => name)
  if (deployed.length > 0) await changeServices(session, 'stop', stack, deployed)
}

async function deployedServices(session: CliSession, stack: string, names: readonly string[]): Promise<readonly Service[]> {
  const { items } = await (await session.cluster()).services.list({ labels: { [stackLabel]: stack } }, session.call)
  return items.filter(({ name }) => names.includes(name))
}
