/** Runs the operator's command that adds and removes the TXT record of a dns-01 challenge (RFC 8555 §8.4). */
import { spawn } from 'node:child_process'
import type { Clock } from '../../base/clock.js'
import type { Logger } from '../../base/logger.js'
import { realTimers } from '../../base/timers.js'

export interface DnsRecord {
  /** Fully qualified, with the final dot. */
  readonly name: string
  readonly value: string
}

export interface DnsCommandDeps {
  readonly command: readonly string[]
  readonly timeoutMs: number
  readonly clock: Clock
  readonly logger: Logger
  readonly signal: AbortSignal
}

const outputCharsMax = 2_000

/** The record that proves control of a wildcard such as `*.example.com`. */
export function challengeRecord(wildcard: string, value: string): DnsRecord {
  return { name: `_acme-challenge.${wildcard.slice('*.'.length)}.`, value }
}

/** Tenants read the error, and the command's output may hold the provider's token. So the output goes only to the log. */
export async function runDnsCommand(action: 'present' | 'cleanup', record: DnsRecord, deps: DnsCommandDeps): Promise<void> {
  const { command, timeoutMs, clock, logger, signal } = deps
  signal.throwIfAborted()
  const [program = '', ...args] = command
  const { SKEIN_JOIN: _join, SKEIN_PASSPHRASE: _passphrase, SKEIN_ACME_EAB_HMAC_KEY: _key, ...env } = process.env
  const hasGroup = process.platform !== 'win32'
  const child = spawn(program, [...args, action, record.name, record.value], {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: hasGroup,
    windowsHide: true,
  })
  const pipes = [child.stdout, child.stderr]
  let output = ''
  for (const pipe of pipes)
    pipe?.on('data', (chunk) => {
      output = (output + chunk).slice(-outputCharsMax)
    })
  let fault: string | undefined
  const kill = (reason: string): void => {
    fault ??= reason
    try {
      if (child.pid !== undefined) process.kill(hasGroup ? -child.pid : child.pid, 'SIGKILL')
    } catch {
      // it has ended already
    }
  }
  const abort = (): void => kill('was stopped with the order')
  const cancel = clock.after(timeoutMs, () => kill(`did not finish within ${timeoutMs / 1000} s`))
  signal.addEventListener('abort', abort)
  // A program that the command leaves running may keep the pipes open, so their end is not awaited.
  const ending = await new Promise<string | undefined>((resolve) => {
    child.on('error', ({ code }: NodeJS.ErrnoException) => resolve(`could not be started (${code})`))
    child.on('exit', (code, name) =>
      realTimers.setImmediate(resolve, code === 0 ? undefined : `exited with ${name ?? `exit code ${code}`}`),
    )
  })
  cancel()
  signal.removeEventListener('abort', abort)
  for (const pipe of pipes) pipe?.destroy()
  if (ending === undefined) return
  const message = `the DNS command ${fault ?? ending} at "${action} ${record.name}"`
  if (!signal.aborted) logger.warn({ program, error: output.trim() }, message)
  throw new Error(`${message}; the cluster's admin finds its output in the leader's log`)
}
