/**
 * Tests networking from inside real containers: a DNS query to this node, a TCP connection to the address returned, and
 * optionally a query for a public name. The containers have an empty image and run the peer's own Node.js through bind mounts, so
 * no registry is needed.
 */

import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { Readable } from 'node:stream'
import { abortable } from '../../../../base/async/abort.js'
import { defaultNetwork, type NetworkRef } from '../../../../model/traffic/network.js'
import { PermanentMirrorError } from '../../../files/mirror/changes.js'
import { probeName } from '../../container-names.js'
import type { Assigned, Unit } from '../../driver.js'
import type { Engine } from '../engine.js'
import { eventsOf } from '../images/image-requests.js'

/** The first step that failed in some container. */
export type NetworkProbeResult = 'fine' | 'no-answer' | 'no-connection' | 'no-outside'

export interface ProbeDeps {
  readonly engine: Engine
  readonly node: string
  /** Creates the container in the same way as for an ordinary task. */
  prepare(task: Assigned, signal: AbortSignal): Promise<Unit>
}

/** RFC 2606 reserves the name. Any answer counts, also "no such name". */
export const outsideName = 'example.com'
/** How the script reports its result. The codes differ from those with which Node.js itself fails. */
const exitCodes = { 'no-answer': 71, 'no-connection': 72, 'no-outside': 73, fine: 70 } as const satisfies Record<
  NetworkProbeResult,
  number
>
/** The default bridge and user-defined bridges have different interface names, and a firewall may admit only one kind. */
const networks: readonly NetworkRef[] = [defaultNetwork, { id: 'check', name: 'skein_check' }]

/** A query gets three times 2 s, because the node may need 3.5 s to recognise a new container. */
const script = `
const ask = async (name, isAnswer) => {
  for (let tries = 0; tries < 3; tries++) {
    const resolver = new (require('node:dns').promises.Resolver)({ tries: 1 })
    setTimeout(() => resolver.cancel(), 2000)
    const found = await resolver.resolve4(name).catch((error) => isAnswer(error) && [])
    if (found) return found
  }
}
const [own, outside] = process.argv.slice(1)
ask(own, () => false).then(async (found) => {
  if (!found) process.exit(${exitCodes['no-answer']})
  const refused = () => process.exit(${exitCodes['no-connection']})
  const timer = setTimeout(refused, 4000)
  await new Promise((connected) => require('node:net').connect(53, found[0], connected).on('error', refused))
  clearTimeout(timer)
  const isFine = !outside || (await ask(outside, ({ code }) => code === 'ENOTFOUND' || code === 'ENODATA'))
  process.exit(isFine ? ${exitCodes.fine} : ${exitCodes['no-outside']})
})`

/** Calls must not overlap. @throws {Error} if the containers cannot run */
export async function probeContainerNetwork(
  deps: ProbeDeps,
  { queriesOutside }: { readonly queriesOutside: boolean },
  signal: AbortSignal,
): Promise<NetworkProbeResult> {
  const { engine, node } = deps
  const image = `skein.invalid/check:${node}`
  const emptyArchive = Readable.from([Buffer.alloc(1_024)])
  for await (const _ of eventsOf(engine, '/images/create', { query: { fromSrc: '-', repo: image }, file: emptyArchive, signal }));
  const command = [process.execPath, '-e', script, probeName, ...(queriesOutside ? [outsideName] : [])]
  const paths = await pathsOfNode()
  const outcomes = await Promise.allSettled(
    networks.map((network) => run(deps, taskOf(node, network, image, command, paths), signal)),
  )
  await engine.call('DELETE', `/images/${image}`, { query: { force: true } })
  const codes = outcomes.map((end) => {
    if (end.status === 'rejected') throw end.reason
    return end.value
  })
  const known = Object.entries(exitCodes) as [NetworkProbeResult, number][]
  const odd = codes.find((code) => !known.some(([, each]) => each === code))
  if (odd !== undefined) throw new Error(`the peer's Node exited with code ${odd} in a container`)
  return known.find(([, code]) => codes.includes(code))?.[0] ?? 'fine'
}

export function isProbe({ service }: Assigned): boolean {
  return service === probeName
}

async function run(deps: ProbeDeps, task: Assigned, signal: AbortSignal): Promise<number> {
  const unit = await deps.prepare(task, signal)
  try {
    await unit.start(signal)
    return (await abortable(unit.wait(), signal, 'probe')).code
  } finally {
    await unit.stop(0)
    await unit.remove()
  }
}

function taskOf(
  node: string,
  network: NetworkRef,
  image: string,
  command: readonly string[],
  paths: readonly string[],
): Assigned {
  const spec: Assigned['spec'] = {
    driver: 'docker',
    image,
    localImage: { name: image, ids: {} },
    container: { readOnly: true, capDrop: ['ALL'] },
    mounts: paths.map((path) => ({ type: 'bind', source: path, target: path, readOnly: true })),
    command,
    env: {},
    workingDir: undefined,
    stopSignal: 'SIGKILL',
    stopGraceMs: 0,
    selfFenceAfterMs: undefined,
    reserve: { cpuNanos: 0, memoryBytes: 0 },
    limit: { cpuNanos: undefined, memoryBytes: undefined },
    options: undefined,
    secrets: [],
    configs: [],
    networks: [{ id: network.id, name: network.name }],
  }
  return { id: `${node}-${network.id}`, service: probeName, slot: '1', spec, secrets: new Map(), configs: new Map() }
}

/**
 * The host paths to mount so that this process's Node.js runs in an empty image: the executable, the directories of its
 * libraries, and what the loader needs to find them.
 */
export async function pathsOfNode(platform = process.platform): Promise<readonly string[]> {
  if (platform !== 'linux')
    throw new PermanentMirrorError(
      "snapshots, exports, moves and backups of volumes need a Linux node, because they run the peer's Node.js in a container",
    )
  const libraries = (await readFile('/proc/self/maps', 'utf8')).match(/\/\S+\.so(?:\.[.\d]+)?$/gm) ?? []
  const usual = ['/lib', '/lib64', '/usr/lib', '/usr/lib64', '/usr/share/nodejs', '/etc/ld.so.cache']
  const all = [...new Set([process.execPath, ...usual, ...libraries.map((path) => dirname(path))])].filter((path) =>
    existsSync(path),
  )
  return all.filter((path) => !all.some((other) => path.startsWith(`${other}/`)))
}
