/** `skein compose up` without `--detach`: follows the logs until the services have ended, and stops them at Ctrl-C. */
import { pause } from '../../../../base/pause.js'
import { retryClassOf } from '../../../../base/retry.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import type { Service } from '../../../../protocol/contract/service-state.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { CliSession } from '../../session.js'
import { followStackLogs } from '../stacks/stack-logs.js'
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
  const since = new Date(deps.clock.wallMs())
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
    const following = followStackLogs(session, stack, selected, { since })
    following.catch(() => undefined) // it fails once the connection is closed
    return await Promise.race([following, untilEnded(session, stack, selected)])
  } finally {
    forget()
    if (endRepair !== undefined) await stop(session, stack, selected).finally(endRepair)
  }
}

async function untilEnded(session: CliSession, stack: string, names: readonly string[]): Promise<ExitCode> {
  const wait = () => pause(session.deps.clock, pollMs, session.signal).then(() => session.signal.throwIfAborted())
  const isOver = () =>
    deployedServices(session, stack, names).then(
      (services) => services.every(hasEnded),
      (error: unknown) => retryClassOf(error) === undefined && Promise.reject(error),
    )
  while (!(await isOver())) await wait()
  await wait() // for the last lines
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
