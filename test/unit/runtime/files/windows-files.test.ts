/**
 * Tests how a client on Windows reads the files that a deploy uploads. The platform is an argument, so the tests need no Windows.
 */
import { join } from 'node:path'
import t from 'tap'
import { folderOnDisk } from '../../../../lib/runtime/files/folder.js'
import { senderPath } from '../../../../lib/runtime/files/sent-archive.js'
import { portableLink } from '../../../../lib/runtime/files/windows-files.js'

t.test("on Windows a file's content decides its mode, and mounted files belong to uid 1000", async (t) => {
  const dir = t.testdir({ bin: { empty: '', server: '\x7fELF…', start: '#!/bin/sh' }, 'my.cnf': '# text' })
  const folder = await folderOnDisk(dir, { name: '.', use: 'mount' }, 'win32')
  t.same(
    folder?.entries.map(({ path, mode, uid }) => `${mode.toString(8)} ${uid} ${senderPath(path)}`),
    ['755 1000 .', '755 1000 bin', '644 1000 bin/empty', '755 1000 bin/server', '755 1000 bin/start', '644 1000 my.cnf'],
  )
})

t.test("Linux and Windows omit the same files, however the path of a secret's file is spelt", async (t) => {
  const dir = t.testdir({
    api: {
      '.skeinignore': Buffer.from('\uFEFF*.log\r\n', 'utf16le'),
      '.git': { HEAD: '' },
      keys: { first: '', second: '', 'a.log': '', 'B.LOG': '' },
    },
    alias: t.fixture('symlink', 'api'),
  })
  for (const [platform, first] of [
    ['linux', 'api/keys/first'],
    ['win32', 'api/Keys/FIRST'],
  ] as const) {
    // The source files of secrets, which must not be uploaded with the folder.
    const withheld = [first, 'alias/keys/second'].map((path) => join(dir, path))
    const folder = await folderOnDisk(join(dir, 'api'), { name: '.', use: 'code', withheld }, platform)
    t.same(
      folder?.entries.map(({ path }) => senderPath(path)),
      ['.', '.skeinignore', 'keys', 'keys/B.LOG'],
      platform,
    )
  }
})

t.test('links and junctions become relative links with forward slashes', async (t) => {
  for (const [target, expected] of [
    ['..\\packages\\ui', '../packages/ui'],
    ['c:\\Shop\\packages\\ui\\', '../packages/ui'],
    ['\\\\?\\C:\\shop\\node_modules', '.'],
    ['D:\\ui', '../../../d/ui'],
  ] as const)
    t.equal(portableLink('C:\\shop/node_modules/ui', target), expected)
})
