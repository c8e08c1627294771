/** Fetches the last file of a backup of 1 GiB with the real command, which may neither write a large file nor use much memory. */
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t from 'tap'
import { systemClock } from '../../../../../lib/base/system.js'
import { openTarget } from '../../../../../lib/features/backup/off-site/open-target.js'
import type { GroupItem } from '../../../../../lib/protocol/contract/data/off-site.js'
import { keyFromPassphrase } from '../../../../../lib/protocol/security/index.js'
import { archiveEnd, headerOf, paddingOf } from '../../../../../lib/runtime/files/tar.js'
import { bindingOf, write } from '../../../../unit/features/backup/off-site/support.js'

t.setTimeout(600_000)
const cli = fileURLToPath(new URL('../../../../../npm/cli.js', import.meta.url))
const reportsMemory = "data:text/javascript,process.on('exit',()=>console.log(process.resourceUsage().maxRSS))"

t.test('one small file needs bounded memory and disk', { skip: process.platform !== 'linux' && 'needs Linux' }, async (t) => {
  const dir = t.testdir({ bucket: {}, work: {} })
  const [url, passphrase] = [pathToFileURL(`${dir}/bucket`).href, 'a long passphrase']
  const mebibyte = randomBytes(1024 ** 2)
  const data = (bytes: Buffer): GroupItem => ({ type: 'data', bytes })
  const file = (path: string, sizeBytes: number) => data(headerOf({ path, type: 'file', mode: 0o644, modifiedMs: 0, sizeBytes }))
  function* items(): Generator<GroupItem> {
    yield { type: 'group', bindings: [bindingOf('data')] }
    yield file('large', 1024 * mebibyte.length)
    for (let count = 0; count < 1024; count++) yield data(mebibyte)
    yield* [file('small', 5), ...[Buffer.from('hello'), paddingOf(5), archiveEnd].map(data)]
    yield* [{ type: 'archived', binding: 'data', omissions: [] }, { type: 'end' }]
  }
  const key = await keyFromPassphrase(passphrase)
  t.ok((await write(openTarget({ url }, systemClock), { key, volumes: { data: items } })).sizeBytes > 1024 ** 3)
  // With `ulimit -f 1`, writing more than one block to any file kills the command.
  const command = [process.execPath, '--import', reportsMemory, cli, 'backups', 'get', url, 'data', 'small']
  const env = { PATH: process.env.PATH, HOME: `${dir}/work`, SKEIN_PASSPHRASE: passphrase, NODE_DISABLE_COMPILE_CACHE: '1' }
  const output = execFileSync('sh', ['-c', 'ulimit -f 1; exec "$@"', 'sh', ...command], {
    cwd: `${dir}/work`,
    env,
    encoding: 'utf8',
  })
  t.same([readdirSync(`${dir}/work`), readFileSync(`${dir}/work/small`, 'utf8')], [['small'], 'hello'])
  const usedMiB = Number(output.trim().split('\n').at(-1)) / 1024
  t.ok(usedMiB < 400, `${usedMiB} MiB`)
})
