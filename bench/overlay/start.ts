/**
 * `start.cjs BUNDLE [ARGUMENT...]` runs a bundle with V8's code cache, to reuse what another process compiled. If there is no
 * cache, this process writes it twice: early for processes starting right after, and later to cover more functions.
 * @see docs/reference/tuning.md
 *
 * Becomes a CommonJS file of its own, which knows nothing of the rest.
 */
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { Script } from 'node:vm'
import { codeCacheOf } from './code-cache.js'

const writeAfterMs = [500, 3000]

// From here on all is as if the bundle had been started by itself.
process.argv.splice(1, 1)
const file = process.argv[1] as string
const source = readFileSync(file)
const cacheFile = codeCacheOf(file, source)
const cachedData = readIfThere(cacheFile)
// esbuild writes ASCII: nothing needs to be decoded.
const script = new Script(source.toString('latin1'), {
  filename: file,
  ...(cachedData && { cachedData }),
})
if (script.cachedDataRejected !== false) for (const afterMs of writeAfterMs) setTimeout(write, afterMs).unref()
Object.assign(globalThis, { require: createRequire(file) })
script.runInThisContext()

function write(): void {
  const mine = `${cacheFile}.${process.pid}`
  writeFileSync(mine, script.createCachedData())
  renameSync(mine, cacheFile)
}

function readIfThere(path: string): Buffer | undefined {
  try {
    return readFileSync(path)
  } catch {
    return undefined // no usable cache, so compile from source
  }
}
