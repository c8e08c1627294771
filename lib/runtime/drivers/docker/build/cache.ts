/**
 * Limits the build cache that skein's builds leave in the Docker engine. What each build added (a "generation") is listed in a
 * file in the peer's data directory, so the list survives a restart.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { mkdir, rename, writeFile } from '../../../../base/storage/queued-files.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { namesOf } from '../images/image-marks.js'
import { hasContainerdStore, inspectImage } from '../images/image-requests.js'
import { type CacheGeneration, type CacheRecord, isWorthAFlush, planCache } from './cache-plan.js'

const fileName = 'builds.json'

export class BuildCache {
  readonly #dir: () => string | undefined
  readonly #serially = limitConcurrency(1)
  #generations: readonly CacheGeneration[] | undefined

  constructor(dir: () => string | undefined) {
    this.#dir = dir
  }

  /** Records what a build added, also a failed build, and removes what that build has superseded. */
  trim(engine: Engine, build: Omit<CacheGeneration, 'records'>, signal: AbortSignal): Promise<void> {
    return this.#serially(async () => {
      const query = { type: 'build-cache' }
      const { BuildCache: listed } = await engine.read<{ BuildCache?: CacheRecord[] | null }>('/system/df', { query, signal })
      const { generations, records, stages } = planCache(this.#generations ?? (await this.#load()), build, listed ?? [])
      await this.#save(generations)
      // The filter takes one value, which is a regular expression. `all` includes the records that share a layer with an image.
      const filters = JSON.stringify({ id: [`^(${records.join('|')})$`] })
      // With containerd's image store, any prune makes BuildKit forget all its results, so wait until enough has accumulated.
      const isDue = records.length > 0 && (isWorthAFlush(records, listed ?? []) || !(await hasContainerdStore(engine, signal)))
      if (isDue) await engine.call('POST', '/build/prune', { query: { filters, all: true }, signal })
      const gone = new Set<string>()
      for (const id of stages) if (await removeStage(engine, id, signal)) gone.add(id)
      await this.#save(generations.map((each) => ({ ...each, stages: each.stages.filter((id) => !gone.has(id)) })))
    })
  }

  async #load(): Promise<readonly CacheGeneration[]> {
    const dir = this.#dir()
    try {
      return dir === undefined ? [] : (JSON.parse(await readFile(join(dir, fileName), 'utf8')) as CacheGeneration[])
    } catch {
      return [] // nothing was built yet
    }
  }

  async #save(generations: readonly CacheGeneration[]): Promise<void> {
    this.#generations = generations
    const dir = this.#dir()
    if (dir === undefined) return
    const file = join(dir, fileName)
    await mkdir(dir, { recursive: true, mode: 0o700 })
    await writeFile(`${file}.new`, JSON.stringify(generations))
    await rename(`${file}.new`, file)
  }
}

/** Resolves with false if the stage has to stay for now. A stage with a name is a result, which is not removed here. */
async function removeStage(engine: Engine, id: string, signal: AbortSignal): Promise<boolean> {
  const image = await inspectImage(engine, id, signal)
  if (image === undefined || namesOf(image).length > 0) return true
  return (await engine.call('DELETE', `/images/${id}`, { signal }).catch(ignoreStatuses(404, 409))) !== undefined
}
