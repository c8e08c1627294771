/**
 * The CLI's security commands: `skein token` for join tokens, `skein ca` for the cluster's certificate authority, and
 * `skein lock` and `skein unlock`, which encrypt and decrypt a stopped peer's keys with a passphrase.
 */

import { Argument, type Command } from 'commander'
import type { NodeRole } from '../../../model/nodes/node.js'
import type { CertificateAuthority } from '../../../protocol/contract/authority.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { addSharedOptions, formatOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { lineOfStdin, noPassphrase, passphraseOf } from '../passphrase.js'
import { type CliSession, dataDir, passphraseIn } from '../session.js'

export function addSecurityCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein ca show',
    'skein ca rotate',
    'skein lock --dir .skein < passphrase.txt',
    'skein token new',
    'skein token new --no-expiry',
    'skein token rotate worker',
    'skein unlock --dir .skein < passphrase.txt',
  ])
  const role = new Argument('<role>', 'role whose join token to rotate').choices(['worker', 'manager'])
  const token = program.command('token').description('manage join tokens')
  addSharedOptions(
    token.command('rotate').description('revoke a join token and print the new join string').addArgument(role),
  ).action(withSession(rotateToken))
  const newOne = token.command('new').description('generate a bootstrap token for skein up --expect; does not need a cluster')
  newOne.option(
    '--no-expiry',
    'let the token create a cluster at any time, instead of only in its first day; for test environments',
  )
  newOne.addOption(formatOption()).action(withSession(newToken))
  const ca = program.command('ca').description("manage the cluster's certificate authority (CA)")
  addSharedOptions(
    ca.command('show').description('show the root certificates and the nodes that a rotation is waiting for'),
  ).action(withSession(showRoots))
  const rotating =
    'rotate the root certificate; nodes renew automatically. The manager join string and its clients stop working immediately, and the worker join string when the old root is retired'
  addSharedOptions(ca.command('rotate').description(rotating)).action(withSession(rotateRoot))
  const passphrase = 'reads the passphrase from SKEIN_PASSPHRASE or the first line of stdin'
  addDirCommand(program, 'lock', `encrypt the keys of a stopped peer with a passphrase; ${passphrase}`)
    .option('--change', 'change the passphrase: SKEIN_PASSPHRASE is the current one, the first line of stdin the new one')
    .action(withSession(lock))
  addDirCommand(program, 'unlock', `remove the passphrase from the keys of a stopped peer; ${passphrase}`).action(
    withSession(unlock),
  )
}

function addDirCommand(program: Command, name: string, description: string): Command {
  return program
    .command(name)
    .description(description)
    .option('--dir <dir>', 'data directory of a stopped peer (env SKEIN_DIR, default ./.skein)')
    .addOption(formatOption())
}

async function newToken(session: CliSession, { expiry }: { readonly expiry: boolean }): Promise<ExitCode> {
  const { makeFoundingToken } = await import('../../../protocol/security/join-token.js')
  const token = expiry ? makeFoundingToken() : makeFoundingToken(crypto.getRandomValues(new Uint8Array(32)))
  session.output.value({ token }, token, token)
  return exitCodes.done
}

async function rotateToken(session: CliSession, role: NodeRole): Promise<ExitCode> {
  const onWarning = session.output.warn
  const join = await (await session.cluster()).tokens.rotate(role, { ...session.call, onWarning })
  session.output.value({ role, join }, join, join)
  return exitCodes.done
}

async function showRoots(session: CliSession): Promise<ExitCode> {
  const cluster = await session.cluster()
  const authority = await cluster.ca.show(session.call)
  if (authority.stale === true) session.output.printStale()
  return printAuthority(
    session,
    authority,
    authority.waitingFor.length === 0 ? [] : (await cluster.nodes.list(session.call)).items,
  )
}

async function rotateRoot(session: CliSession): Promise<ExitCode> {
  const cluster = await session.cluster()
  // List the nodes first: after the rotation, a client certified by the old root is refused.
  const { items } = await cluster.nodes.list(session.call)
  return printAuthority(session, await cluster.ca.rotate(session.call), items, [
    "the manager's join string is revoked, and clients that use it are rejected; to get the new one, run this on a manager: skein invite manager",
    "the worker's join string expires when the old root is retired (skein ca show); get the new one: skein invite worker",
  ])
}

function printAuthority(
  session: CliSession,
  authority: CertificateAuthority,
  nodes: readonly Node[],
  more: readonly string[] = [],
): ExitCode {
  const [first] = authority.roots
  const lines = authority.roots.map(
    ({ digest, state, notAfter }, at) =>
      `${at === 0 ? '★ issues ' : `○ ${state}`.padEnd(9)} ${digest}  until ${notAfter.toISOString().slice(0, 10)}`,
  )
  const { waitingFor } = authority
  if (waitingFor.length > 0) {
    const names = new Map(nodes.map(({ id, name }) => [id, name]))
    const count = waitingFor.length === 1 ? '1 node has' : `${waitingFor.length} nodes have`
    lines.push(`rotating: ${count} not renewed yet: ${waitingFor.map((id) => names.get(id) ?? id).join(' ')}`)
  }
  session.output.value(authority, [...lines, ...more], first?.digest ?? '')
  return exitCodes.done
}

interface LockFlags {
  readonly change?: boolean
}

async function lock(session: CliSession, { change = false }: LockFlags): Promise<ExitCode> {
  const dir = dataDir(session.deps, session.options)
  const { lockPeerDir } = await import('../../../peer/offline/passphrase-lock.js')
  if (change) await lockPeerDir(dir, ...(await readNewAndCurrentPassphrase(session)))
  else await lockPeerDir(dir, await passphraseOf(session))
  session.output.value({ dir, locked: true }, `the keys in ${dir} are locked; start the peer with SKEIN_PASSPHRASE set`, dir)
  return exitCodes.done
}

async function unlock(session: CliSession): Promise<ExitCode> {
  const dir = dataDir(session.deps, session.options)
  const { unlockPeerDir } = await import('../../../peer/offline/passphrase-lock.js')
  await unlockPeerDir(dir, await passphraseOf(session))
  session.output.value({ dir, locked: false }, `the keys in ${dir} are unlocked`, dir)
  return exitCodes.done
}

async function readNewAndCurrentPassphrase({ deps }: CliSession): Promise<[next: string, present: string]> {
  const present = passphraseIn(deps)
  if (present === undefined)
    throw noPassphrase('set SKEIN_PASSPHRASE to the current passphrase, and pass the new one as the first line of stdin')
  return [await lineOfStdin(deps, 'pass the new passphrase on stdin; SKEIN_PASSPHRASE is the current one'), present]
}
