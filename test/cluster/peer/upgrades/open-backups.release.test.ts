/** Lists and fetches the files of the off-site backups that earlier releases have written. */
import { lstatSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { openBackup } from '../../../../lib/index.js'
import { freshDir } from '../../../support/cluster.js'
import { unpackDataOf } from '../../releases.js'
import { storedFormat } from './stored-format.js'

t.setTimeout(120_000)

for (const [format, word, names] of [
  [7, 'seven', ['notes']],
  [8, 'eight', ['shop_notes', '/srv/shop/web.conf']],
  [9, 'nine', ['blog_notes', '/srv/blog/web.conf']],
] as const)
  t.test(`the volumes and project files in a backup of format ${format} open`, async (t) => {
    const backup = await openBackup(storedFormat(format, `format ${word} backup`).offSite)
    t.same(
      backup.volumes.map(({ name }) => name),
      names,
    )
    for (const volume of names) {
      const target = join(freshDir(t), 'fetched')
      await backup.fetch({ volume }, target)
      const files = (await Array.fromAsync(backup.list({ volume }))).filter(({ type }) => type === 'file')
      t.ok(files.length > 0)
      for (const { path, sizeBytes } of files)
        t.same([lstatSync(join(target, path)).size, (await buffer(backup.read({ volume, path }))).length], [sizeBytes, sizeBytes])
    }
  })

for (const [release, word] of [
  ['0.6.0', 'four'],
  ['0.7.0', 'five'],
  ['0.8.0', 'six'],
  ['0.9.0', 'seven'],
  ['0.10.0', 'eight'],
] as const)
  t.test(`the backup that ${release} has written opens`, async (t) => {
    const data = freshDir(t)
    unpackDataOf(release, data)
    const backup = await openBackup({ url: pathToFileURL(join(data, 'off-site')).href, passphrase: `release ${word} backup` })
    t.match(backup, { name: /-yglnzbdolsxu-/, volumes: { length: 0 } })
  })
