/** Tests that a peer keeps its data directory out of git, without hiding the user's own files or replacing their .gitignore. */
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { createPeer } from '../../../lib/index.js'

const skip = spawnSync('git', ['--version']).error !== undefined && 'needs git'

t.test('git sees no file of a peer, and every other file', { skip }, async (t) => {
  const cwd = t.testdir({ project: { 'app.js': '' }, own: { '.gitignore': '*\n' } })
  const env = { PATH: process.env.PATH, GIT_CONFIG_NOSYSTEM: '1' }
  const git = (...args: string[]) => execFileSync('git', args, { cwd, env, encoding: 'utf8', stdio: 'pipe' })
  git('init')
  for (const name of ['new', 'project', 'own']) {
    const peer = await createPeer({ dir: join(cwd, name), listen: '127.0.0.1:0', logger: silentLogger })
    const seen = git('ls-files', '--others', '--exclude-standard')
    await peer.stop()
    t.equal(seen, 'project/app.js\n', name)
  }
  t.equal(readFileSync(join(cwd, 'own', '.gitignore'), 'utf8'), '*\n', "the user's file stays")
})
