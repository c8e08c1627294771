/** Runs scripts as root on a server, through the system's `ssh` with its config, keys and known hosts. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { mkdtemp } from 'node:fs/promises'
import { isIPv6 } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { codeOf, SkeinError } from '../../base/errors.js'
import { commandText } from '../../base/text/command-text.js'

/** How to reach servers. */
export interface SshOptions {
  /** A config file for ssh, in place of `~/.ssh/config`. */
  readonly sshConfig?: string | undefined
  /** Lets ssh ask on the terminal, about a new host key or a key's passphrase. Default false. */
  readonly mayPrompt?: boolean | undefined
  /** Ends the running scripts. */
  readonly signal?: AbortSignal | undefined
}

/** A machine on which scripts run as root. */
export interface Shell {
  /** The target, as messages name it. */
  readonly target: string
  /** The server's own address on the SSH connection. */
  readonly arrival?: string | undefined
  /** The pid of a process on the server that exits when this SSH session ends. */
  readonly pid?: string | undefined
  /**
   * Runs the script with `sh -e`, and returns its stdout. `args` are its `$1` and so on. Secrets belong in `input`, its stdin.
   * @throws {SkeinError} ERR_SKEIN_SERVER if the script fails, and what `sshFailure` returns
   */
  run(script: string, o?: { readonly args?: readonly string[]; readonly input?: Input }): Promise<string>
}

type Input = string | Uint8Array | AsyncIterable<Uint8Array>

const targetForm = /^(?:ssh:\/\/)?(?:(\w[\w.@-]*)@)?(?:(?:(\w[\w.-]*)|\[([\w:.%]+)\])(?::(\d{1,5}))?|([\da-f]*:[\w:.%]+))$/i
const targetLengthMax = 300
/** A script prints this line first. Text before it comes from login files, and without it the script has not begun. */
const scriptStartMarker = 'skein: the script has begun\n'
/** The only text that the login shell reads. It means the same in sh, csh and fish. The script is the first line of stdin. */
const starter = `sh -c 'read -r s; s=$(echo "$s" | base64 -d); [ "$(id -u)" = 0 ] && exec sh -ec "$s"; LC_ALL=C exec sudo -n sh -ec "$s"'`

/**
 * Reads `[user@]host[:port]`, with or without `ssh://`. The host may be an alias of ssh's config or an IPv6 address.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function parseTarget(target: string): { user: string | undefined; host: string; port: number | undefined } {
  const [, user, name, bracketed, digits, bare] = (target.length <= targetLengthMax && targetForm.exec(target)) || []
  const [six, port] = [bracketed ?? bare, digits === undefined ? undefined : Number(digits)]
  const host = six !== undefined && isIPv6(six) ? six : name
  if (host !== undefined && port !== 0 && (port ?? 0) <= 65_535) return { user, host, port }
  // Do not echo text that may be a misplaced join string or password.
  const got = /:.*@/s.test(target) ? 'other text' : JSON.stringify(target.slice(0, 80))
  const message = `target: expected user@host, user@host:port, user@[IPv6]:port or an alias of ssh's config, got ${got}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'target' })
}

/** The arguments of `ssh` up to the remote command. `more` are further options, and win over those set here. */
export function sshArguments(target: string, o: SshOptions, more: readonly string[] = []): string[] {
  const { user, host, port } = parseTarget(target)
  const settings = ['RemoteCommand=none', 'LogLevel=ERROR', 'ConnectTimeout=20', 'ServerAliveInterval=15']
  if (!o.mayPrompt) settings.push('BatchMode=yes')
  return [
    ...more,
    ...(o.sshConfig === undefined ? [] : ['-F', o.sshConfig]),
    ...(user === undefined ? [] : ['-l', user]),
    ...(port === undefined ? [] : ['-p', String(port)]),
    ...settings.flatMap((setting) => ['-o', setting]),
    ...['-T', '-a', '-x', '--', host],
  ]
}

/**
 * Names the reason why ssh or sudo has failed, from its stderr. The code is ERR_SKEIN_UNREACHABLE if the server may merely be down.
 * @param stdout Where a forced command explains itself, such as cloud-init's "Please login as the user…".
 */
export function sshFailure(target: string, stderr: string, stdout = ''): SkeinError {
  const lastLine = stderr.trim().split(/\r?\n/).at(-1) ?? ''
  const removal = /ssh-keygen -f .*/.exec(stderr)?.[0].trim() ?? 'ssh-keygen -R'
  const reasons = [
    [/ENOENT/, 'no-ssh', 'there is no ssh on the PATH; install the OpenSSH client'],
    [/user config file|[Bb]ad configuration option|Bad owner or perm/, 'ssh-config', `ssh cannot use its config: ${lastLine}`],
    [
      /IDENTIFICATION HAS CHANGED|host key for .* has changed/i,
      'changed-host-key',
      `its host key has changed. If you have reinstalled the server, forget the old key with ${removal}`,
    ],
    [/Host key verification failed/, 'unknown-host-key', 'its host key is not known; log in once with ssh, and check the key'],
    [
      /Permission denied \(|Too many authentication/,
      'refused-key',
      `it refuses the login; check the user and the key (${lastLine})`,
    ],
    [
      /sudo.*(password|authentication|terminal) is required/,
      'sudo',
      'sudo requires a password; log in as root, or allow NOPASSWD',
    ],
    [/sudo/, 'sudo', `the user cannot use sudo; log in as root, or allow NOPASSWD (${lastLine})`],
  ] as const
  const [, reason, message] = reasons.find(([sign]) => sign.test(stderr)) ?? []
  if (reason !== undefined) return serverError(target, reason, message)
  const printed = stdout.trim().split(/\r?\n/).at(-1)?.slice(0, 300)
  const explanation = [lastLine, printed && `the server says: ${printed}`].filter(Boolean).join('; ')
  return new SkeinError('ERR_SKEIN_UNREACHABLE', `${target} cannot be reached: ${explanation || 'ssh has exited'}`, {
    address: target,
  })
}

export function serverError(target: string, reason: string, message: string | undefined): SkeinError<'ERR_SKEIN_SERVER'> {
  return new SkeinError('ERR_SKEIN_SERVER', `${target}: ${message}`, { target, reason })
}

/**
 * Logs in once, and runs all scripts over that connection: ufw's `limit` refuses a sixth login within 30 s.
 * If the connection is lost, each later script logs in by itself.
 * @throws {SkeinError} what `sshFailure` returns
 */
export async function openShell(target: string, o: SshOptions): Promise<Shell & AsyncDisposable> {
  parseTarget(target)
  const folder = await socketFolder()
  const shared = ['-S', join(folder.path, 's'), '-o', 'ControlPersist=no', '-o', 'ClearAllForwardings=yes']
  const ssh = (more: readonly string[], command: string) =>
    spawn('ssh', [...sshArguments(target, o, [...shared, ...more]), command], { signal: o.signal })
  // The connection ends with its stdin, and so with this process.
  const master = ssh(['-M'], `sh -c 'echo "$$ arrived $SSH_CONNECTION"; exec cat'`)
  const ended = outcomeOf(master)
  const close = async (): Promise<void> => {
    master.kill()
    await ended
    await folder.remove()
  }
  const greeting = await new Promise<string | undefined>((resolve) => {
    master.stdout.on('data', (text: string) => text.includes('arrived ') && resolve(text))
    void ended.then(() => resolve(undefined))
  })
  const start = () => ssh(['-o', 'ControlMaster=no'], starter)
  const [, pid, arrival = ''] = /(\d+) arrived (?:\S+ \d+ (\S+))?/.exec(greeting ?? '') ?? []
  if (greeting !== undefined) return { ...shellOf(target, start, o), arrival, pid, [Symbol.asyncDispose]: close }
  await close()
  o.signal?.throwIfAborted()
  const { stderr, stdout } = await ended
  throw sshFailure(target, stderr, stdout)
}

/** A process outside this one's group removes the folder when its stdin ends, so even a killed command leaves nothing. */
async function socketFolder(): Promise<{ readonly path: string; remove(): Promise<void> }> {
  // The path of a socket may have about 100 bytes, and ssh expands a % in it.
  const path = await mkdtemp(join(/^[\w/.-]{1,60}$/.test(tmpdir()) ? tmpdir() : '/tmp', 'skein-ssh-'))
  const remover = spawn('/bin/sh', ['-c', 'read -r _; command -p rm -rf -- "$0"', path], { detached: true })
  const removed = outcomeOf(remover)
  const remove = async (): Promise<void> => {
    remover.stdin.end()
    await removed
  }
  return { path, remove }
}

/** This machine, for `server install`. */
export function localShell(o: Pick<SshOptions, 'signal'>): Shell {
  return shellOf('this machine', () => spawn('sh', ['-c', starter], { signal: o.signal }), o)
}

function shellOf(target: string, start: () => ChildProcessWithoutNullStreams, { signal }: Pick<SshOptions, 'signal'>): Shell {
  const run: Shell['run'] = async (script, { args = [], input = '' } = {}) => {
    const path = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin'
    const fullScript = `echo ${scriptStartMarker}export LC_ALL=C PATH=${path}; umask 022; cd /; set -- ${commandText(args)}\n${script}`
    const child = start()
    child.stdin.write(`${Buffer.from(fullScript).toString('base64')}\n`)
    const source = Readable.from(typeof input === 'string' || input instanceof Uint8Array ? [input] : input)
    source.on('error', () => child.kill()).pipe(child.stdin)
    const { code, stdout, stderr } = await outcomeOf(child)
    source.destroy()
    signal?.throwIfAborted()
    if (source.errored) throw source.errored
    const at = stdout.indexOf(scriptStartMarker)
    if (at < 0) throw sshFailure(target, stderr, stdout)
    if (code === 255) throw sshFailure(target, 'the connection was lost')
    if (code === 0) return stdout.slice(at + scriptStartMarker.length)
    throw serverError(target, 'script', stderr.trim().split('\n').slice(-15).join('\n') || `a command has exited with ${code}`)
  }
  return { target, run }
}

function outcomeOf(child: ChildProcessWithoutNullStreams): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) child[name].setEncoding('utf8').on('data', (text) => (output[name] += text))
  child.stdin.on('error', () => undefined) // a script may end before it has read its input
  child.on('error', (error) => (output.stderr += String(codeOf(error))))
  return new Promise((resolve) => child.on('close', (code) => resolve({ code, ...output })))
}
