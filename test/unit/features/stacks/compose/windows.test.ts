/**
 * Tests loading a Compose file on a Windows client. Paths on the nodes become POSIX paths, such as /mnt/c/shop, while local files
 * are still read by their Windows paths.
 */
import { win32 } from 'node:path'
import t from 'tap'
import { loadStack } from '../../../../../lib/features/stacks/compose/index.js'

function load(files: Readonly<Record<string, string>>) {
  const read = async (path: string): Promise<Uint8Array> => {
    const text = files[win32.relative('C:\\shop', path)]
    if (text === undefined) throw Object.assign(new Error(path), { code: 'ENOENT' })
    return Buffer.from(text)
  }
  return loadStack('compose.yaml', { cwd: 'C:\\shop', env: { USERPROFILE: 'C:\\Users\\me' }, read })
}

t.test('on Windows, bind mounts get POSIX paths, and only relative ones are uploaded by default', async (t) => {
  // Each row has the entry in `volumes`, the mount's source on the node, and the name under which it is uploaded, if it is.
  for (const [volume, source, sentAs] of [
    ['./site:/x:ro', '/mnt/c/shop/site', 'site'],
    ['..\\conf\\a.ini:/x', '/mnt/c/conf/a.ini', '../conf/a.ini'],
    ['{ type: bind, source: a\\b, target: /x }', '/mnt/c/shop/a/b', 'a/b'],
    ['{ type: bind, source: C:\\shop\\a, target: /x, x-skein-send: true }', '/mnt/c/shop/a', 'a'],
    ['D:\\data:/x:ro', '/mnt/d/data'],
    ['c:/data:/x', '/mnt/c/data'],
    ['\\\\nas\\team\\a:/x', '/mnt/unc/nas/team/a'],
    ['~\\.ssh:/x', '/mnt/c/Users/me/.ssh'],
    ['/var/log:/x', '/var/log'],
    ['c:/x:ro', 'shop_c'],
  ] as const) {
    const text = `volumes: { c: {} }\nservices:\n  web:\n    image: nginx\n    volumes:\n      - ${volume}`
    const { services, paths = [] } = await load({ 'compose.yaml': text })
    t.has(services[0]?.task.mounts, [{ source, target: '/x' }], volume)
    t.same(
      paths.map(({ path, name }) => [path, name]),
      sentAs === undefined ? [] : [[source, sentAs]],
    )
  }
})

t.test('on Windows, files are read from the drive, and working directories have no drive prefix', async (t) => {
  const stack = await load({
    'compose.yaml': String.raw`
include: [parts\web.yaml]
services:
  api: { command: [node], working_dir: /srv/api, env_file: conf\api.env, secrets: [key] }
  job: { command: [node], working_dir: job\bin, x-skein-files: .\job }
secrets: { key: { file: .\job\key } }`,
    'parts\\web.yaml': 'services: { web: { image: web, build: ..\\web, working_dir: /app } }',
    'conf\\api.env': 'MODE=live\r\n',
    'job\\key': 'secret',
  })
  t.has(Object.fromEntries(stack.services.map(({ name, task }) => [name, task])), {
    shop_api: { workingDir: '/srv/api', env: { MODE: 'live' } },
    shop_job: { workingDir: '/mnt/c/shop/job/bin' },
    shop_web: { workingDir: '/app' },
  })
  t.equal(stack.builds[0]?.context, 'C:\\shop\\web')
  // The stack file and the files of secrets are left out of uploads.
  t.same(stack.withheld, ['C:\\shop\\compose.yaml', 'C:\\shop\\job\\key'])
})
