/** `docker exec`: creates, starts, resizes and inspects a command in a task on any node. */
import { PassThrough, type Readable, type Writable } from 'node:stream'
import { abortable } from '../../../base/async/abort.js'
import { isSkeinError, messageOf } from '../../../base/errors.js'
import type { TerminalSize } from '../../../model/tasks/task-io.js'
import { boolean, integer, listOf, type Read, string, struct } from '../decode.js'
import { badRequest, DockerError, rpcError, unsupported } from '../errors.js'
import { type ApiRoute, type DockerApiDeps, empty, hijack, json, route } from '../route.js'
import { type ExecInstance, ExecRegistry, type ExecSpec } from './exec-registry.js'
import type { ContainerFinder } from './finder.js'
import { contentTypeOf, framed } from './frames.js'
import type { ApiContainer } from './identity.js'

const createBody = struct({
  AttachStdin: boolean,
  AttachStdout: boolean,
  AttachStderr: boolean,
  ConsoleSize: listOf(integer),
  Tty: boolean,
  Env: listOf(string),
  Cmd: listOf(string),
  Privileged: boolean,
  User: string,
  WorkingDir: string,
})
const startBody = struct({ Detach: boolean, Tty: boolean, ConsoleSize: listOf(integer) })

/** Clients before API 1.42 send the size only after the start. */
const firstSize = { columns: 80, rows: 24 }
/** Docker's code for a command that could not be run. */
const notRunCode = 126

/** The input and output of the client's connection. */
interface Attached {
  readonly input: Readable
  write(stream: 'stdout' | 'stderr', data: Uint8Array): Promise<void>
}

export function execRoutes(deps: DockerApiDeps, finder: ContainerFinder): readonly ApiRoute[] {
  const registry = new ExecRegistry()
  return [
    route('POST /containers/{id}/exec', async (request) => {
      const body = await request.body(createBody)
      // The cluster refuses the start in any case, but Docker's command line does not print the reason of that rejection.
      if (!(await deps.rights()).seesValues)
        throw rpcError('PermissionDenied', 'a command in a task needs the role deployer, which the key of this socket lacks')
      const spec = specOf(await finder.find(request), body)
      return json({ Id: registry.add(spec, sizeOf(body.ConsoleSize) ?? firstSize).id }, 201)
    }),
    route('POST /exec/{id}/start', async ({ ref, body, signal, minor }) => {
      const { Detach, Tty: isRaw = false, ConsoleSize } = await body(startBody)
      const exec = registry.get(ref)
      if (exec.state !== 'created')
        throw new DockerError(
          409,
          `exec command ${exec.id} ${exec.state === 'running' ? 'is already running' : 'has already run'}`,
        )
      exec.size = sizeOf(ConsoleSize) ?? exec.size
      const client = Promise.withResolvers<Attached | undefined>()
      const { ended } = await start(deps, exec, client.promise, Detach ? deps.stopping : signal)
      if (Detach) {
        client.resolve(undefined)
        return empty()
      }
      return hijack(contentTypeOf(isRaw, minor), async (input, output) => {
        client.resolve({ input, write: (stream, data) => written(output, framed(stream, data, isRaw), signal) })
        await ended
      })
    }),
    route('POST /exec/{id}/resize', async ({ ref, query }) => {
      const exec = registry.get(ref)
      const sides = [query.text('h'), query.text('w')]
      if (!sides.every((side) => /^\d{1,10}$/.test(side))) throw badRequest('invalid resize: h and w must be whole numbers')
      exec.size = sizeOf(sides.map(Number)) ?? exec.size
      exec.resized?.()
      return empty()
    }),
    route('GET /exec/{id}/json', async ({ ref }) => json(present(registry.get(ref)))),
  ]
}

/** @throws {DockerError} 400, 409, 501 */
function specOf({ id, state, task }: ApiContainer, body: Read<typeof createBody>): ExecSpec {
  const { Cmd: command = [], Env = [], User: user, WorkingDir: workingDir } = body
  if (command.length === 0) throw badRequest('No exec command specified')
  if (body.Privileged)
    throw unsupported('a privileged command', 'run it without --privileged, or add capabilities to the service')
  if (state !== 'running') throw new DockerError(409, `Container ${id} is not running`)
  // The command line sends a bare name for a variable that its own environment lacks.
  const variables = Env.flatMap((pair) =>
    pair.includes('=') ? [[pair.replace(/=.*/s, ''), pair.slice(pair.indexOf('=') + 1)]] : [],
  )
  return {
    container: id,
    task: task.id,
    command,
    settings: {
      ...(variables.length > 0 && { env: Object.fromEntries(variables) }),
      ...(workingDir && { workingDir }),
      ...(user && { user }),
    },
    attached: { stdin: body.AttachStdin ?? false, stdout: body.AttachStdout ?? false, stderr: body.AttachStderr ?? false },
    hasTerminal: body.Tty ?? false,
  }
}

/** A client without a terminal of its own sends zeros. */
function sizeOf([rows = 0, columns = 0]: readonly number[] = []): TerminalSize | undefined {
  return [rows, columns].every((side) => side > 0 && side <= 65_535) ? { columns, rows } : undefined
}

/**
 * Resolves when the task's node has accepted the command, so that a rejection becomes the status of the response.
 * @param client Resolves with undefined for a detached command.
 */
async function start(
  { cluster }: DockerApiDeps,
  exec: ExecInstance,
  client: Promise<Attached | undefined>,
  signal: AbortSignal,
): Promise<{ readonly ended: Promise<void> }> {
  const { attached, hasTerminal } = exec
  const started = Promise.withResolvers<void>()
  const items = new PassThrough({ objectMode: true, highWaterMark: 1 })
  const show = async (stream: 'stdout' | 'stderr', data: Uint8Array): Promise<void> => {
    const to = await abortable(client, signal, 'exec')
    if (attached[stream]) await to?.write(stream, data)
  }
  let hasStarted = false
  exec.state = 'running'
  // At most one resize marker is queued while the command is not reading. It is replaced by the latest size when it is read.
  let isResizing = false
  exec.resized = () => {
    if (!hasTerminal || isResizing || items.writableEnded) return
    isResizing = true
    items.write('resize')
  }
  async function* input(): AsyncGenerator<Uint8Array | TerminalSize> {
    for await (const item of items) {
      if (item === 'resize') isResizing = false
      yield item === 'resize' ? exec.size : item
    }
  }
  void client.then((to) => (attached.stdin ? to?.input.pipe(items) : to?.input.resume()))
  const run = async (): Promise<void> => {
    try {
      exec.exitCode = await cluster.tasks.exec(exec.task, exec.command, {
        ...exec.settings,
        signal,
        terminal: hasTerminal ? exec.size : undefined,
        input: attached.stdin || hasTerminal ? input() : undefined,
        onOutput: show,
        onStart() {
          hasStarted = true
          started.resolve()
        },
      })
    } catch (error) {
      exec.exitCode = notRunCode
      if (!hasStarted) return started.reject(rejectionOf(error, exec))
      // The client may have gone.
      await show('stderr', Buffer.from(`${messageOf(error)}${hasTerminal ? '\r\n' : '\n'}`)).catch(() => undefined)
    } finally {
      exec.state = 'ended'
      exec.resized = undefined
      items.destroy()
    }
  }
  const ended = run()
  await started.promise
  return { ended }
}

function rejectionOf(error: unknown, { container }: ExecInstance): unknown {
  const isGone =
    isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') ||
    (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === 'task is not running')
  return isGone ? new DockerError(409, `Container ${container} is not running`) : error
}

/** Resolves once the data is flushed, so that a slow client applies backpressure to the command. */
function written(output: Writable, data: Uint8Array, signal: AbortSignal): Promise<void> {
  return abortable(new Promise((resolve) => output.write(data, () => resolve())), signal, 'exec')
}

function present({ id, container, command, settings, attached, hasTerminal, state, exitCode }: ExecInstance) {
  const [entrypoint, ...rest] = command
  return {
    ID: id,
    ContainerID: container,
    Running: state === 'running',
    ExitCode: exitCode ?? null,
    ProcessConfig: { tty: hasTerminal, entrypoint, arguments: rest, privileged: false, user: settings.user },
    OpenStdin: attached.stdin,
    OpenStdout: attached.stdout,
    OpenStderr: attached.stderr,
    CanRemove: false,
    DetachKeys: '',
    Pid: 0,
  }
}
