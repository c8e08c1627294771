/**
 * Prevents process tasks from inheriting the peer's ambient Linux capabilities. Every child inherits them, and Node has no call
 * that drops them.
 */
import { existsSync } from 'node:fs'
import { capabilitiesIn } from '../capabilities.js'

let capabilities: readonly number[] | undefined

/**
 * Wraps a command in `setpriv`, which replaces itself with the command. Undefined if the peer has no ambient capability. A
 * root's child has all capabilities anyway.
 * @throws {Error} if `setpriv` is missing
 */
export function withoutCapabilities(
  command: readonly string[],
): { readonly file: string; readonly args: readonly string[] } | undefined {
  capabilities ??= process.getuid?.() === 0 || capabilitiesIn('Amb').length === 0 ? [] : capabilitiesIn('Inh')
  if (capabilities.length === 0) return undefined
  const dirs = ['/usr/bin', '/bin', ...(process.env.PATH ?? '').split(':').filter((dir) => dir.startsWith('/'))]
  const file = dirs.map((dir) => `${dir}/setpriv`).find((path) => existsSync(path))
  if (file === undefined)
    throw new Error('the task would inherit the capabilities of the peer; install setpriv (util-linux) on this node')
  // The kernel takes a capability out of the ambient set with the inheritable set. Older versions of setpriv refuse `-all`.
  return { file, args: [`--inh-caps=${capabilities.map((number) => `-cap_${number}`).join(',')}`, '--', ...command] }
}
