import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Runs `use` with a temporary directory, which is removed even if the benchmark is interrupted. */
export async function withScratch<T>(name: string, use: (dir: string) => Promise<T>): Promise<T> {
  const dir = mkdtempSync(join(tmpdir(), `skein-${name}-`))
  const removeAll = (): void => rmSync(dir, { recursive: true, force: true })
  process.once('exit', removeAll)
  try {
    return await use(dir)
  } finally {
    process.off('exit', removeAll)
    removeAll()
  }
}
