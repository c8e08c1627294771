/**
 * Applies a stack's mode during a deploy, and settles its mounts. Swarm mode uses Swarm's defaults. Compose mode uses Docker
 * Compose's, and keeps the stack on one node. The rules are in `../mode`; the code here queries the cluster for them, and
 * produces remarks (notes and warnings) for the user.
 */

import { existsSync } from 'node:fs'
import { dirname, isAbsolute } from 'node:path'
import { localPath } from '../../../base/paths.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { type ComposeDifference, modeLabels, modeOfService, type StackMode } from '../../../model/stacks/stack-mode.js'
import { isLoopback } from '../../../model/traffic/address-ranges.js'
import { formatClaim } from '../../../model/traffic/port.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { originOf } from '../compose/load-from.js'
import { bindsOf, isBound, isMounted, type ModeContext, recordedHostOf, type SurveyedHost } from '../mode/context.js'
import { rejectStaleFolders, rejectSwitchedData } from '../mode/hidden-data.js'
import {
  durableRedirects,
  isTemporary,
  lostWithNode,
  type PathRedirect,
  projectRedirects,
  redirectPaths,
} from '../mode/node-paths.js'
import { differencesOf, inComposeMode, portsOf } from '../mode/rules.js'
import { chooseMode, chooseStackHost, rejectHiddenData } from '../mode/stack-host.js'
import { configTextsOf } from '../swarm/config-texts.js'
import { swarmDifferencesOf, swarmRemarks } from '../swarm/differences.js'
import { withDataInVolumes } from './admit.js'
import { readModeContext } from './read-site.js'
import { planFiles, type StackFiles } from './stack-files.js'

export interface AppliedMode {
  readonly mode: StackMode
  /** Empty unless the mode or the mounts needed a survey of the nodes. */
  readonly hosts: readonly SurveyedHost[]
  /** Its services have their final mounts. */
  readonly files: StackFiles
  readonly differences: readonly ComposeDifference[]
  /** Returned instead of emitted, because a deploy may be prepared several times but must show them only once. */
  readonly remarks: readonly Remark[]
}

export interface ModeOptions {
  readonly mode?: StackMode | undefined
  readonly isRollback?: boolean
  /** A plan also lists the differences from Swarm that the deployed services already have. */
  readonly isPlan?: boolean
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_PRECONDITION, and as `planFiles` */
export async function applyMode(
  flow: Workflow,
  inputStack: Stack,
  { current, removed }: { readonly current: readonly Service[]; readonly removed: readonly ServiceSpec[] },
  namespace: string | undefined,
  o: ModeOptions,
): Promise<AppliedMode> {
  // A removal that keeps the history keeps the mode, the node and the directories too.
  const all = [...current.map(({ spec }) => spec), ...removed]
  const running = all.filter((spec) => spec.labels?.[stackLabel] === inputStack.name && !isOneOff(spec))
  // The specs of an earlier release are translated already.
  const mode = chooseMode(inputStack, o.isRollback ? inputStack.services : running, o.mode)
  const translates = mode === 'compose' && !o.isRollback
  // A first deploy, without a requested mode, of a file with no `deploy` or `x-skein-*` keys. The user is told how Swarm's
  // defaults differ from Compose's.
  const isUndecided = running.length === 0 && o.mode === undefined && inputStack.written?.isPlain === true
  const needsNodeSurvey =
    mode === 'compose' ||
    isUndecided ||
    running.some((spec) => modeOfService(spec) !== mode) ||
    inputStack.paths?.some(({ path, target }) => target !== undefined && (namespace !== undefined || isTemporary(path)))
  const found = needsNodeSurvey ? await readModeContext(flow, inputStack, running) : { hosts: [], running, volumes: [] }
  const context = { ...found, isDown: running.length === removed.length }
  const { stack, retained, sent, isOnNode } = translates
    ? translateToComposeMode(inputStack, context)
    : { stack: inputStack, retained: [], sent: [], isOnNode: context.hosts.some(({ isCaller }) => isCaller) }
  const active = current.flatMap(({ name, stopped }) => (stopped ? [] : name))
  const files = await planFiles(flow, stack, all, translates && isOnNode ? { active } : undefined)
  // Whether a path stays a directory on the node even in a namespace, where writable project directories become volumes. It does
  // if the cluster has recorded data there (`isBound`), or if Compose mode mounts it directly.
  const isHostFolder = (path: string): boolean =>
    isBound(path, context) ||
    (translates &&
      (isMounted(path, context) || (isOnNode && stack.paths?.some((each) => each.path === path && each.send === false) === true)))
  const placed = files.services.map((spec) =>
    namespace === undefined || o.isRollback ? spec : withDataInVolumes(flow, stack, spec, current, isHostFolder),
  )
  // New writable folders in a temporary directory, such as /tmp, get a persistent path on the node instead.
  const moved = isOnNode ? [] : durableRedirects({ ...stack, services: placed }, context, namespace)
  const services = redirectPaths(placed, moved)
  /** Reject a change of mode that would hide data that tasks have written. */
  rejectSwitchedData(inputStack.name, services, context)
  const differences = translates || isUndecided ? differencesOf(inputStack, context, services) : []
  const fromSwarm = mode === 'swarm' ? await compareWithSwarm(inputStack, o.isPlan ? [] : current.map(({ spec }) => spec)) : []
  const remarks = [
    ...modeRemarks(inputStack.name, services, context, differences),
    ...swarmRemarks(inputStack.name, fromSwarm),
    ...notesOn(retained, (to) => `is not sent: the stack mounts ${to} on its node; edit it there, or set \`x-skein-send: true\``),
    ...notesOn(sent, (to) => `is uploaded, because the stack's new node lacks ${to}`),
    ...notesOn(moved, (to) => `is kept in ${to} on its node, because a reboot may empty a temporary directory`),
  ]
  return { mode, hosts: context.hosts, files: { ...files, services }, differences: [...differences, ...fromSwarm], remarks }
}

async function compareWithSwarm(stack: Stack, deployed: readonly ServiceSpec[]): Promise<readonly ComposeDifference[]> {
  const added = stack.services.filter(({ name }) => !deployed.some((spec) => spec.name === name))
  return swarmDifferencesOf(stack, await configTextsOf(stack, added), deployed)
}

/**
 * Chooses the stack's node, and rewrites the specs with Compose's defaults. `isOnNode` means that the deploy runs from files on
 * that node. In a deploy from elsewhere, the project paths that the stack already mounts on its node stay there (`retained`),
 * except for read-only files that were lost in a change of node, which are uploaded (`sent`).
 */
function translateToComposeMode(inputStack: Stack, context: ModeContext) {
  const { file, paths = [] } = inputStack
  const isText = file !== '-' && !isAbsolute(file)
  const origin = originOf(inputStack)
  const stackHost = chooseStackHost(inputStack, context, isText ? undefined : (origin?.dir ?? dirname(file)), origin?.filesRead)
  const isOnNode = stackHost.host.isCaller && !isText
  if (isText) rejectTextOverFolders(inputStack, context)
  const onNode = isOnNode || isText || stackHost.dir === undefined ? [] : projectRedirects(inputStack, context, stackHost.dir)
  const declined = paths.filter(({ send }) => send === false).map(({ path }) => path)
  const sent = lostWithNode(onNode, context, stackHost).filter(
    ({ path }) => !declined.includes(path) && existsSync(localPath(path)),
  )
  const retained = onNode.filter((each) => !sent.includes(each))
  const others = paths
    .filter(({ path, target }) => target === undefined || !retained.some((each) => each.path === path))
    .map((each) => (sent.some(({ path }) => path === each.path) ? { ...each, send: true } : each))
  const composed = inComposeMode({ ...inputStack, services: redirectPaths(inputStack.services, retained) }, context, stackHost)
  const stack = onNode.length === 0 ? composed : { ...composed, paths: others }
  if (isOnNode) rejectStaleFolders(stack, context)
  return { stack, retained, sent, isOnNode }
}

/**
 * A stack that is passed as a string has no project directory unless the caller sets `dir`. Rejects it if its services would lose
 * the folders that they now write on the node.
 */
function rejectTextOverFolders({ name: stack, paths = [] }: Stack, { running }: ModeContext): void {
  const lines = paths.flatMap(({ service, target, path, name }) =>
    running
      .filter((spec) => spec.name === service && spec.labels?.[modeLabels.dir] !== undefined)
      .flatMap(bindsOf)
      .filter((mount) => mount.target === target && !mount.readOnly && mount.source !== path)
      .map(({ source }) => `./${name} is ${source} on its node; deploy from the files, or pass the project directory as \`dir\``),
  )
  rejectHiddenData(`a stack that is given as text would hide data of ${stack}`, lines)
}

function modeRemarks(
  stack: string,
  specs: readonly ServiceSpec[],
  { running, hosts }: ModeContext,
  differences: readonly ComposeDifference[],
): readonly Remark[] {
  const details = differences.map(({ text }) => text)
  const named = specs.find((spec) => modeOfService(spec) === 'compose')?.labels?.[modeLabels.node]
  if (named !== undefined) {
    // The specs of a rollback may name a node that the stack has left.
    const node = recordedHostOf(hosts)?.name ?? named
    const text = `${stack} runs in Compose mode on ${node}${details.length > 0 ? ', and still differs from Compose:' : ''}`
    return [{ type: 'note', about: 'mode', text, details }]
  }
  if (running.some((was) => modeOfService(was) === 'compose' && specs.some(({ name }) => name === was.name)))
    return [{ type: 'warning', about: 'mode', text: `${stack} leaves Compose mode, and gets Swarm's defaults` }]
  const advice = "for Compose's defaults, deploy with `--mode compose`, or add `x-skein-mode: compose` to the file"
  const text = `${stack} gets Swarm's defaults, which differ from Docker Compose:`
  return details.length === 0 ? [] : [{ type: 'note', about: 'mode', text, details: [...details, advice] }]
}

function notesOn(redirects: readonly PathRedirect[], describe: (to: string) => string): readonly Remark[] {
  return [...new Set(redirects.map(({ name, to }) => `./${name} ${describe(to)}`))].map((text) => ({
    type: 'note',
    about: 'files',
    text,
  }))
}

export function firewallWarnings(spec: ServiceSpec): readonly Remark[] {
  const open = portsOf(spec)
    .filter(({ mode, address = '' }) => isContainer(spec.task) && mode === 'host' && !isLoopback(address))
    .map(({ published: port, target, protocol = 'tcp', address }) =>
      port ? formatClaim({ port, protocol, address }) : `a free port for ${target}`,
    )
  const text = `${spec.name}: Docker publishes ${open.join(', ')} on the host, which bypasses ufw; bind a private port to 127.0.0.1`
  return open.length === 0 ? [] : [{ type: 'warning', about: 'network', text }]
}
