/** Tests the mapping between paths on a client, which may run Windows, and the POSIX paths that nodes use. */
import { win32 } from 'node:path'
import t from 'tap'
import { localPath, nodePath, relative, resolveOnNode } from '../../../lib/base/paths.js'

t.test('a Windows path maps to one canonical node path, and back', async (t) => {
  for (const [path, onNode] of [
    ['C:\\shop\\site', '/mnt/c/shop/site'],
    ['c:/shop/x/../site/', '/mnt/c/shop/site'],
    ['D:\\', '/mnt/d'],
    ['\\\\nas\\team\\My Shop', '/mnt/unc/nas/team/My Shop'],
  ] as const) {
    t.equal(nodePath(path), onNode)
    t.equal(nodePath(win32.toNamespacedPath(path)), onNode)
    t.equal(win32.relative(localPath(onNode, 'win32'), path), '')
    t.equal(localPath(onNode, 'linux'), onNode)
  }
  for (const path of ['/srv/a\\b', '/mnt/data', './site']) t.same([nodePath(path), localPath(path, 'win32')], [path, path])
})

t.test('relative paths have forward slashes, and ignore case only on Windows', async (t) => {
  for (const [from, to, expected] of [
    ['C:\\shop', 'c:\\SHOP\\a\\B', 'a/B'],
    ['C:\\shop', '/mnt/c/shop/a/b', 'a/b'],
    ['C:\\shop', 'D:\\shop', '../../d/shop'],
    ['C:\\shop', '/shop/a', '../../../shop/a'],
    ['/shop', '/SHOP/a\\b', '../SHOP/a\\b'],
  ] as const)
    t.equal(relative(from, to), expected)
})

t.test("a node's absolute path gets no drive", async (t) => {
  t.equal(resolveOnNode('C:\\shop', '/srv/app/'), '/srv/app')
  t.equal(resolveOnNode('C:\\shop', '..\\app'), '/mnt/c/app')
  t.equal(resolveOnNode('/shop', 'C:\\app'), '/shop/C:\\app')
})
