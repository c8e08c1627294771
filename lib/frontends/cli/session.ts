/**
 * The state of one CLI command, and how it finds its cluster: from flags, environment variables, a saved context, or the control
 * file in a local peer's data directory.
 */

import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { timerMaxMs } from '../../base/clock.js'
import { abortedError, codeOf, isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { pathArgument } from '../../base/text/command-text.js'
import { allNamespaces, expectedNamespace, namespaceForm } from '../../model/tenants/namespace.js'
import type { Call } from '../../protocol/contract/call.js'
import { deadlineMsMax } from '../../protocol/contract/call.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { chosenContext } from './contexts.js'
import type { CliDeps } from './deps.js'
import { FailureInJson } from './failure.js'
import { Output, type OutputFormat } from './print/output.js'
import { privateAddressHint } from './private-addresses.js'

/** The flags of every command that contacts a cluster. */
export interface SessionFlags {
  readonly connect?: string
  readonly context?: string
  readonly dir?: string
  readonly namespace?: string
  /** Only lists have this flag. */
  readonly allNamespaces?: boolean
  readonly format?: OutputFormat
  readonly quiet?: boolean
  readonly wide?: boolean
  /** Milliseconds. */
  readonly timeout?: number
}

/** A running peer writes its address and the credentials to reach it into this file. */
const controlFile = 'control.json'
/** The data directory used by the bundled systemd units and by `skein server`. */
const installedDir = '/var/lib/skein'
/** Calls enforce the time limit themselves, with better errors. The session aborts this much later, as a fallback. */
const timeoutGraceMs = 500
/** How long aborted work may take to report its outcome. */
const stopGraceMs = 1_000

/** One run of one command: its output, its time limit, and a connection once it asks for one. */
export class CliSession implements AsyncDisposable {
  /**
   * The stack's name, set once the leader has accepted its deploy. The deploy may then still complete after the command has timed
   * out.
   */
  submittedStack: string | undefined
  /** Logs are printed during a wait. Its progress is then shown as lines, because a redrawn block would erase them. */
  isPrintingLogs = false
  readonly deps: CliDeps
  readonly options: SessionFlags
  readonly output: Output
  readonly #startMs: number
  readonly #stopping = new AbortController()
  readonly #cancelTimer: () => void
  readonly #forgetSignals: () => void
  #repair: Promise<void> | undefined
  #connected: Promise<Cluster & AsyncDisposable> | undefined
  #dir: string | undefined

  constructor(deps: CliDeps, options: SessionFlags) {
    this.deps = deps
    this.#startMs = deps.clock.now()
    this.options = options
    // Hide the token from the process list, as `skein up --join` does. A command may follow logs for days.
    if (options.connect !== undefined) deps.setTitle('skein')
    this.output = new Output(deps, {
      format: options.format ?? 'table',
      quiet: options.quiet ?? false,
      wide: options.wide ?? false,
      showsNamespaces: options.allNamespaces ?? false,
      hintNamespace: options.namespace,
    })
    const timeoutMs = options.timeout
    const message = `no result within ${timeoutMs} ms; a change that was sent may still take effect`
    const timedOut = (): void =>
      this.#stopping.abort(
        this.submittedStack === undefined
          ? new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'command', timeoutMs: timeoutMs ?? 0 })
          : new SkeinError('ERR_SKEIN_NOT_CONVERGED', message, { service: this.submittedStack, running: 0, desired: 0 }),
      )
    this.#cancelTimer =
      timeoutMs === undefined ? () => undefined : deps.clock.after(Math.min(timeoutMs + timeoutGraceMs, timerMaxMs), timedOut)
    this.#forgetSignals = deps.onSignal((signal) => this.#stopping.abort(abortedError('command', `interrupted by ${signal}`)))
  }

  /** Aborted, with the error to report as its reason, by Ctrl-C or past the time limit. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  /** Milliseconds left of the time limit, at least 1; undefined when there is none. */
  get remainingMs(): number | undefined {
    const { timeout } = this.options
    return timeout === undefined ? undefined : Math.max(1, timeout - Math.round(this.deps.clock.now() - this.#startMs))
  }

  /** The options for one API call. The deadline is capped, because `--timeout` may exceed the limit for a call. */
  get call(): Call {
    const { remainingMs } = this
    return { signal: this.signal, ...(remainingMs === undefined ? {} : { deadlineMs: Math.min(remainingMs, deadlineMsMax) }) }
  }

  /** Connects at the first call. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION when there is nowhere to connect to, ERR_SKEIN_UNREACHABLE */
  async cluster(o: { readonly discover?: boolean } = {}): Promise<Cluster> {
    const { namespace } = this
    this.#connected ??= this.#connect(o)
    const cluster = await this.#connected
    return namespace === undefined ? cluster : cluster.namespace(namespace)
  }

  /** The data directory whose control file `cluster()` used. Undefined if it connected with a key or a join string. */
  get dir(): string | undefined {
    return this.#dir
  }

  /** The namespace that the flags, the environment or the context name. Without one, the cluster takes that of the key, or `default`. */
  get namespace(): string | undefined {
    return this.options.allNamespaces
      ? allNamespaces
      : (this.options.namespace ?? namespaceIn(this.deps) ?? chosenContext(this.deps, this.options)?.namespace)
  }

  /** Connects with the given key or join string, through SSH if the context has SSH targets. The caller must close the client. */
  async connect(url: string, o: Parameters<CliDeps['connect']>[1]): Promise<Cluster & AsyncDisposable> {
    const ssh = chosenContext(this.deps, this.options)?.ssh
    if (ssh === undefined) return await this.deps.connect(url, o)
    const { connectThroughSsh } = await import('../servers/tunnel.js')
    const { targets, config: sshConfig } = ssh
    const mayPrompt = this.deps.isTyped
    return await connectThroughSsh({ connect: url, targets, sshConfig, mayPrompt, signal: o.signal })
  }

  async #connect(o: { readonly discover?: boolean }): Promise<Cluster & AsyncDisposable> {
    const context = chosenContext(this.deps, this.options)
    // `isImplied`: the context comes from `skein context use`, so the user may have meant the peer in this directory.
    if (context?.isImplied && existsSync(join(dataDir(this.deps, {}), controlFile)))
      this.output.print(`(using context ${context.name}; pass --dir .skein to use the peer in this directory)`)
    const { url, dir } = context === undefined ? await controlUrl(this.deps, this.options) : { url: context.connect }
    this.#dir = dir
    // A peer writes a new key into its control file at each start, and before the last one expires.
    const renewal = dir === undefined ? {} : { reread: async () => (await controlUrl(this.deps, { dir })).url }
    // An abort ends only the attempt to connect. An aborted command still needs its connection to clean up.
    const connecting = new AbortController()
    const giveUp = (): void => connecting.abort(this.signal.reason)
    this.signal.addEventListener('abort', giveUp, { once: true })
    if (this.signal.aborted) giveUp()
    try {
      return await this.connect(url, { ...o, ...renewal, signal: connecting.signal })
    } catch (error) {
      const hint = dir === undefined && context?.ssh === undefined ? privateAddressHint(url) : undefined
      const hasNoResponse = isSkeinError(error, 'ERR_SKEIN_UNREACHABLE') || isSkeinError(this.signal.reason, 'ERR_SKEIN_TIMEOUT')
      if (hint !== undefined && hasNoResponse && this.output.options.format === 'table') this.output.print(hint)
      if (dir === undefined || !isSkeinError(error, 'ERR_SKEIN_UNREACHABLE')) throw error
      // A killed peer leaves its control file behind.
      const message = `${error.message}; the peer of ${dir} appears to have stopped: start it again with ${dir === installedDir ? 'systemctl' : `\`skein up --dir ${pathArgument(dir)}\``} (if it runs with --listen none, its managers are not responding)`
      throw new SkeinError(error.code, message, error.detail, { cause: error })
    } finally {
      this.signal.removeEventListener('abort', giveUp)
    }
  }

  /** Awaits the work. After an abort, rejects with the abort reason within `stopGraceMs`, even if the work ignores the signal. */
  async untilStopped<T>(work: Promise<T>): Promise<T> {
    const stopped = Promise.withResolvers<never>()
    const giveUpSoon = (): void =>
      void this.deps.clock.after(stopGraceMs, () => {
        if (this.#repair === undefined) stopped.reject(this.signal.reason)
        else void this.#repair.then(giveUpSoon, giveUpSoon)
      })
    this.signal.addEventListener('abort', giveUpSoon, { once: true })
    try {
      return await Promise.race([work, stopped.promise])
    } catch (error) {
      throw this.signal.aborted && !(error instanceof FailureInJson) ? this.signal.reason : error
    }
  }

  /** Marks work that must not be left half done, until the returned function is called. Only a second signal ends the command before. */
  beginRepair(): () => void {
    const repair = Promise.withResolvers<void>()
    this.#repair = repair.promise
    return () => {
      this.#repair = undefined
      repair.resolve()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#cancelTimer()
    this.#forgetSignals()
    // The caller of `cluster()` has already reported a failed connection.
    const connected = await this.#connected?.catch(() => undefined)
    await connected?.[Symbol.asyncDispose]()
  }
}

/** The data directory the flags and the environment name, absolute. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function dataDir(deps: CliDeps, options: Pick<SessionFlags, 'dir'>): string {
  // An empty value usually comes from an unset variable. The peer would bootstrap a cluster in the current directory.
  if (options.dir === '')
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'dir: expected a path, got ""', { option: 'dir', got: '' })
  return resolve(deps.cwd, options.dir ?? nonEmpty(deps.env.SKEIN_DIR) ?? '.skein')
}

/**
 * Returns SKEIN_PASSPHRASE, or undefined if it is not set. An empty value is refused: it usually comes from an unset variable,
 * and would leave the keys unencrypted by accident.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function passphraseIn({ env }: Pick<CliDeps, 'env'>): string | undefined {
  const { SKEIN_PASSPHRASE: passphrase } = env
  if (passphrase !== '') return passphrase
  const message = 'passphrase: SKEIN_PASSPHRASE is set and empty; give a passphrase, or unset it'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'passphrase', got: '' })
}

/** An empty value is refused: it usually comes from an unset variable, and would send a team's changes to `default`. */
function namespaceIn({ env }: Pick<CliDeps, 'env'>): string | undefined {
  const { SKEIN_NAMESPACE: name } = env
  if (name === undefined || namespaceForm.test(name)) return name
  const message = `SKEIN_NAMESPACE is ${JSON.stringify(name)}: expected ${expectedNamespace}; correct it, or unset it`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'namespace', got: name })
}

/** Finds the cluster's URL where no context is chosen, in this order: `--connect`, `--dir`, SKEIN_CONNECT, SKEIN_DIR, ./.skein. */
async function controlUrl(deps: CliDeps, options: SessionFlags): Promise<{ readonly url: string; readonly dir?: string }> {
  const input = options.connect ?? (options.dir === undefined ? nonEmpty(deps.env.SKEIN_CONNECT) : undefined)
  if (input !== undefined) return { url: input }
  const dir = dataDir(deps, options)
  const file = join(dir, controlFile)
  let text: string
  try {
    text = await readFile(file, 'utf8')
  } catch (error) {
    const isMissing = codeOf(error) === 'ENOENT'
    // A peer with a passphrase may write no control file. Only a directory that exists can belong to one.
    const orHidden = existsSync(dir) ? ', or a passphrase keeps its key off the disk' : ''
    const reason = isMissing ? `no peer runs in ${dir}${orHidden}` : `${file} cannot be read: ${messageOf(error)}`
    const hint = `${localHint(dir, error)}, or name a cluster with --connect skein://TOKEN@host:port, SKEIN_CONNECT or --dir`
    throw new SkeinError(
      'ERR_SKEIN_INVALID_OPTION',
      `no cluster to talk to: ${hint} (${reason})`,
      { option: 'connect' },
      { cause: error },
    )
  }
  const url = urlIn(text)
  if (url !== undefined) return { url, dir }
  const message = `${file}: expected {"url": "skein://…"}; start the peer of this directory again, or use --connect`
  throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file })
}

/**
 * Advice for a control file that cannot be read. If a peer is installed, `skein up` is not suggested, because it would bootstrap
 * a second cluster. sudo drops SKEIN_DIR, so the advice uses `--dir`.
 */
function localHint(dir: string, error: unknown): string {
  if (codeOf(error) === 'EACCES') return `the peer belongs to another user, so run sudo skein … --dir ${pathArgument(dir)}`
  if (!existsSync(installedDir)) return 'start one with `skein up`'
  if (dir === installedDir) return 'start the installed peer with sudo systemctl start and the name of its unit'
  return `connect to the peer that is installed on this machine with sudo skein … --dir ${installedDir}`
}

function urlIn(text: string): string | undefined {
  try {
    const content: unknown = JSON.parse(text)
    if (typeof content !== 'object' || content === null || !('url' in content)) return undefined
    return typeof content.url === 'string' ? content.url : undefined
  } catch {
    // Not JSON: the caller says what was expected.
    return undefined
  }
}

function nonEmpty(text: string | undefined): string | undefined {
  return text === '' ? undefined : text
}
