import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { writeFile } from '../../base/storage/queued-files.js'

const file = '.gitignore'
/** What a peer writes, with its temporary files. */
const ownPatterns = ['identity.json*', 'keys.json*', 'control.json*', 'members*', 'db/', 'raft/', 'tasks/']

/**
 * Keeps `git add -A` from committing the keys of a peer whose directory lies in a repository. An existing file stays as it is.
 * Never rejects, because a peer works without the file.
 */
export async function ignoreInGit(dir: string): Promise<void> {
  try {
    const names = await readdir(dir)
    if (names.includes(file)) return
    const isOwn = (name: string): boolean =>
      ownPatterns.some((each) => (each.endsWith('*') ? name.startsWith(each.slice(0, -1)) : each === `${name}/`))
    // `--dir .` may name a project's own directory, whose files must stay visible.
    const patterns = names.every(isOwn) ? ['*'] : [file, ...ownPatterns].map((each) => `/${each}`)
    await writeFile(join(dir, file), `# This directory holds the private keys of a skein peer.\n${patterns.join('\n')}\n`, {
      flag: 'wx',
    })
  } catch {
    // A full or read-only disk is reported by the next write that matters.
  }
}
