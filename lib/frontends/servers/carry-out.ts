/**
 * Applies one server's part of a `skein server add` or `install` plan: installs the software, writes the systemd unit and
 * settings, and starts the peer. The start mode `found` bootstraps a new cluster.
 *
 * Each installed version has its own folder. `work.folder` is the one to run, and `info.current` the one in use.
 */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { messageOf } from '../../base/errors.js'
import { systemClock } from '../../base/system.js'
import { rejectOnWindows } from '../../base/windows.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { ServerPlanInput } from './draft.js'
import { type ChangeOptions, reportProgress } from './fleet.js'
import type { InspectedServer } from './inspect.js'
import {
  adoptNpmInstall,
  installDocker,
  installPackages,
  prepareDirectory,
  restartPeerUnit,
  switchTo,
  uploadAcme,
  uploadRelease,
  writeFiles,
} from './install.js'
import { type NodeOptions, skeinIn } from './node-source.js'
import type { ServerWork } from './plan.js'
import { enableWireGuard } from './routing.js'
import { checkSettings, type ServerSettings } from './settings.js'
import { packSkein, type SkeinBuild } from './tarball.js'
import { changeEnv, serverPaths } from './unit.js'

/** The options of `addServers` and `installServer`. */
export interface InstallOptions extends ChangeOptions, NodeOptions {
  /** Peer settings that apply to every server of the cluster, including those added later. */
  readonly settings?: ServerSettings | undefined
  /** Prepares the servers for routed networks, by installing WireGuard. That also happens if the cluster has such a network. */
  readonly routed?: boolean | undefined
}

/**
 * Validates the options, and packages the running version of skein for upload.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export async function prepareInstall(o: InstallOptions, chosen: ServerPlanInput['chosen']) {
  const { settings = {}, node, nodeMirror, nodeSha256 } = o
  const expect = (option: string, got: string | undefined, form: RegExp, expected: string): void => {
    if (got !== undefined && !form.test(got)) throw invalidOption(option, `${option}: expected ${expected}`, got)
  }
  checkSettings(settings)
  if (o.routed !== undefined && typeof o.routed !== 'boolean')
    throw invalidOption('routed', 'routed: expected true or false', o.routed)
  expect('node-mirror', nodeMirror, /^https?:\/\/[^\s@]+$/, 'an http or https URL without credentials')
  expect('node-sha256', nodeSha256, /^[\da-f]{64}$/, '64 hexadecimal digits')
  for (const { name, address } of Object.values(chosen)) {
    expect('name', name, /^[a-z\d][\w.-]{0,59}$/i, 'up to 60 letters, digits, -, _ and .')
    expect(
      'advertise',
      address,
      /^(?:[\da-f:.]+|(?:\w[\w.-]*|\[[\da-f:.]+\](?=:))(?::[1-9]\d{0,4})?)$/i,
      'an address, or address:port',
    )
  }
  const fileSha256 = node === undefined ? undefined : await checksumOf(node)
  rejectOnWindows('installing a server')
  const build = packSkein()
  const names = { skein: build.skein.name, acme: build.acme?.name, acmeCommand: build.acmeCommand }
  const nodeOptions = { node, nodeMirror, nodeSha256: nodeSha256 ?? fileSha256 }
  return { build, planInput: { build: names, settings, chosen, routed: o.routed, wallMs: systemClock.wallMs(), ...nodeOptions } }
}

async function checksumOf(node: string): Promise<string> {
  const hash = createHash('sha256')
  try {
    for await (const chunk of createReadStream(node)) hash.update(chunk)
  } catch (error) {
    throw invalidOption('node', `node: ${messageOf(error)}`, node)
  }
  return hash.digest('hex')
}

/** Installs Docker, WireGuard, Node and skein as needed. A running peer is not affected yet. */
export async function installSoftware(
  server: InspectedServer,
  work: ServerWork,
  build: SkeinBuild,
  o: InstallOptions,
): Promise<void> {
  const { target } = server.info
  if (work.needsDocker) {
    reportProgress(o, `${target}: installing Docker`)
    await installDocker(server)
  }
  await installPackages(server, work.routing.packages)
  // Copy a skein that npm installed into a version folder, so that an upgrade can switch back to it.
  if (work.adoptAs !== undefined) await adoptNpmInstall(server, work.adoptAs)
  if (skeinIn(work.folder) === build.skein.name) await uploadRelease(server, build, work)
  if (work.needsAcme && build.acme !== undefined) await uploadAcme(server, build.acme)
  if (work.folder !== server.info.current) reportProgress(o, `${target}: has skein ${work.folder}`)
}

/**
 * Writes the server's files, and starts its peer if the plan requires it. If a running peer fails to restart with the new files,
 * the old ones are restored.
 * @param first For the first start: the join string, or a step that fills the data directory of the server that bootstraps the
 * cluster.
 */
export async function configureServer(
  server: InspectedServer,
  work: ServerWork,
  first: { join?: string; fill?(): Promise<void> } = {},
): Promise<void> {
  const { shell, info } = server
  const { start, folder, files } = work
  // The data directory of a removed node is first moved to `asideAs`.
  if (work.isNew || info.unit === undefined) await prepareDirectory(server, work.asideAs)
  await enableWireGuard(server, work.routing)
  const firstStart = { [serverPaths.firstStart]: changeEnv('', { SKEIN_JOIN: first.join ?? null }) }
  // `dueRestart` marks a pending restart. `firstStart` holds the join string, and lets the unit start on an empty directory. Both
  // are written before the unit, so that an interruption neither loses the restart nor bootstraps a cluster by accident.
  if (start === 'restart') await writeFiles(shell, { [serverPaths.dueRestart]: '' })
  if (start === 'join') await writeFiles(shell, firstStart)
  if (folder !== info.current || Object.keys(files).length > 0) await switchTo(server, folder, files)
  await first.fill?.()
  if (start === 'found') await writeFiles(shell, firstStart)
  if (start === undefined && info.unit?.isEnabled === false)
    await shell.run('systemctl enable -q "$1"', { args: [info.unit.name] })
  try {
    if (start !== undefined) await restartPeerUnit(server)
  } catch (error) {
    if (start !== 'restart') throw error
    const old = Object.keys(files).flatMap((path) => (path === serverPaths.command ? [] : [[path, info.files[path] ?? '']]))
    await switchTo(server, work.adoptAs ?? info.current ?? folder, Object.fromEntries(old))
    await restartPeerUnit(server)
    throw Object.assign(error as Error, { message: `${messageOf(error)}\nit runs as before again` })
  }
}
