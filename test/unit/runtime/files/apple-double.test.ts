/**
 * Tests importing the archives of macOS's tar, which writes an AppleDouble file `._NAME` before each file with extended attributes.
 * In these tests a name that ends with a slash is a directory, and a name that ends with `!` is a file in that format.
 */
import { Readable } from 'node:stream'
import t from 'tap'
import { storedArchive } from '../../../../lib/features/backup/command-archive.js'
import type { ImportDestination } from '../../../../lib/runtime/files/mirror/changes.js'
import { RemoteIndex } from '../../../../lib/runtime/files/mirror/remote-index.js'
import { archiveEnd, headerOf, paddingOf } from '../../../../lib/runtime/files/tar.js'
import { changesOfTar } from '../../../../lib/runtime/files/tar-to-mirror.js'

const appleDouble = '\x00\x05\x16\x07\x00\x02\x00\x00Mac OS X        '
const top = { holds: 'files', mode: 0o755, uid: 0, gid: 0 } as const
const withFiles = { isSent: false, top }

function archiveWith(names: string): Buffer[] {
  const entries = names.split(' ').flatMap((name) => {
    const path = name.replace(/[/!]$/, '')
    const type = name.endsWith('/') ? 'directory' : 'file'
    const content = Buffer.from(type === 'directory' ? '' : name.endsWith('!') ? appleDouble : `text of ${name}`, 'latin1')
    return [headerOf({ path, type, mode: 0o600, sizeBytes: content.length, modifiedMs: 0 }), content, paddingOf(content.length)]
  })
  return [...entries, archiveEnd]
}

/** The files that an import writes, with their contents, and its warnings. */
async function imported(names: string, destination: ImportDestination = withFiles) {
  const files: Record<string, string> = {}
  const warnings: string[] = []
  const rules = { allowsOutsideLinks: false, destination, onWarning: (text: string) => warnings.push(text) }
  let path = ''
  for await (const change of changesOfTar(archiveWith(names), new RemoteIndex(), rules)) {
    if (change.type === 'entry') path = change.entry.path.slice('0/'.length)
    if (change.type === 'data') files[path] = change.bytes.toString('latin1')
  }
  return { files, warnings }
}

t.test('AppleDouble entries cause one warning that names the fix', async (t) => {
  const { files, warnings } = await imported('._.! ./ ./._a! ./a ./._d! ./d/ ./d/._b! ./d/b')
  t.strictSame(files, { '._a': appleDouble, a: 'text of ./a', '._d': appleDouble, 'd/._b': appleDouble, 'd/b': 'text of ./d/b' })
  t.equal(warnings.length, 1)
  t.match(warnings[0], /macOS metadata files \("\.\/\._\.", "\.\/\._a", "\.\/\._d" and 1 more\).*COPYFILE_DISABLE=1 tar/)
})

t.test("a Mac's archive of an empty directory does not wipe a volume", async (t) => {
  for (const names of ['._.! ./', '._. ./', '._.!', './ ./._.!', '._.! ./ ./._.DS_Store! ./.DS_Store']) {
    await t.rejects(imported(names), /the archive is empty/, names)
    await t.rejects(imported(names, { isSent: true, top }), /the archive is empty/, `${names}, into uploaded files`)
  }
  const { files } = await imported('._.! ./', { isSent: false, top: { ...top, holds: 'nothing' } })
  t.strictSame(files, {}, 'an empty volume stays empty')
})

t.test("a user's own files that begin with ._ are imported without a warning", async (t) => {
  t.strictSame(await imported('./ ./._a ./a'), { files: { '._a': 'text of ./._a', a: 'text of ./a' }, warnings: [] })
  t.strictSame(await imported('./ ./._.'), { files: { '._.': 'text of ./._.' }, warnings: [] })
  t.strictSame(await imported('._. a'), { files: { '._.': 'text of ._.', a: 'text of a' }, warnings: [] })
  t.strictSame(await imported('./ ./._a! ./._b!'), { files: { '._a': appleDouble, '._b': appleDouble }, warnings: [] })
})

t.test('the export of a volume that holds AppleDouble files is imported whole', async (t) => {
  const { files } = await imported('./ ./._.! ./._a! ./a')
  t.strictSame(files, { '._.': appleDouble, '._a': appleDouble, a: 'text of ./a' })
  const withFolder = await imported('./ ./._.! ./skein-content/ ./skein-content/x ./z')
  t.strictSame(Object.keys(withFolder.files), ['._.', 'skein-content/x', 'z'], 'and is not taken for one of uploaded files')
})

t.test('an export of uploaded files that was packed again on a Mac keeps its layout', async (t) => {
  const [state, folder] = ['./._sent-0.json! ./sent-0.json', './._skein-content! ./skein-content/ ./skein-content/a']
  for (const names of [`._.! ./ ${state} ${folder}`, `._.! ./ ${folder} ${state}`]) {
    t.strictSame(Object.keys((await imported(names)).files), ['a'])
    t.strictSame(Object.keys((await imported(names, { isSent: true, top })).files).sort(), ['sent-0.json', 'skein-content/a'])
  }
  await t.rejects(imported(`._.! ./ ${folder} ./._b! ./b`), /lies outside its skein-content/)
})

t.test("a backup command's archive may hold only such files, and lists none as left out", async (t) => {
  const warnings: string[] = []
  const listener = { onWarning: (text: string) => warnings.push(text), onMarker: () => undefined }
  const store = async (names: string) => {
    for await (const _ of storedArchive(Readable.from(archiveWith(names)), [{ ...top, path: '' }], 0, listener));
  }
  await t.resolves(store('./ ./._.!'))
  await t.resolves(store('./ ./._.! ./._a! ./a'))
  t.strictSame(warnings, [])
})
