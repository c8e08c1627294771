/**
 * Reads the configs and mounted configuration files of a stack's services, such as alert rules, so that a deploy can search them
 * for Swarm's container labels, which skein does not set.
 */

import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { localPath } from '../../../base/paths.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack, StackPath } from '../../../model/stacks/loaded-stack.js'

/** A mounted directory may hold any amount of data. */
const entriesMax = 200
const fileBytesMax = 1_048_576
const configName = /\.(?:ya?ml|json|toml|conf|cfg|ini|rules|alloy|tmpl|sh)$/

/** By service. Leaves out what cannot be read. */
export async function configTextsOf(
  { configs, paths = [] }: Stack,
  services: readonly ServiceSpec[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const texts = new Map<string, readonly string[]>()
  for (const { name, task } of services) {
    const used = (task.configs ?? []).map((use) => (typeof use === 'string' ? use : use.config))
    const contents = configs.flatMap((config) => (used.includes(config.name) ? [config.data] : []))
    for (const path of paths) if (path.service === name && path.target !== undefined) contents.push(...(await contentsOf(path)))
    texts.set(
      name,
      contents.map((data) => Buffer.from(data.subarray(0, fileBytesMax)).toString()),
    )
  }
  return texts
}

async function contentsOf({ path, files }: StackPath): Promise<readonly Uint8Array[]> {
  // A stack that is given as text brings its files, and must not read this machine's.
  if (files !== undefined) return ArrayBuffer.isView(files) ? [files] : Object.values(files ?? {}).slice(0, entriesMax)
  const queue = [localPath(path)]
  const contents: Uint8Array[] = []
  for (const each of queue) {
    try {
      const found = await stat(each)
      if (found.isDirectory() && queue.length < entriesMax)
        queue.push(...(await readdir(each)).slice(0, entriesMax - queue.length).map((name) => join(each, name)))
      else if (found.isFile() && found.size <= fileBytesMax && (each === queue[0] || configName.test(each)))
        contents.push(await readFile(each))
    } catch {
      // The path may exist only on the nodes. The upload reports the files that it needs.
    }
  }
  return contents
}
