/** Tests `packSkein`, which packs the locally installed skein and its dependencies into a tarball for upload to Linux servers. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { packSkein, type Tarball } from '../../../../lib/frontends/servers/tarball.js'
import { needsPrograms } from '../../../support/programs.js'

const top = mkdtempSync(join(tmpdir(), 'parcel-'))
t.teardown(() => rmSync(top, { recursive: true }))

function writePackage(folder: string, manifest: object, ...files: string[]): string {
  for (const [path, text] of [
    ['package.json', JSON.stringify({ version: '1.0.0', ...manifest })],
    ...files.map((each) => [each, '']),
  ]) {
    mkdirSync(dirname(join(top, folder, path ?? '')), { recursive: true })
    writeFileSync(join(top, folder, path ?? ''), text ?? '')
  }
  return join(top, folder)
}

const pathsIn = (tarball: Tarball) =>
  execFileSync('tar', ['-tzf', '-'], { input: tarball.archive(), encoding: 'utf8' }).trim().split('\n')
const writeSkein = (folder: string) =>
  writePackage(folder, { dependencies: { a: '1', b: '1' } }, 'dist/npm/cli.js', 'dist/npm/cli.js.map', 'docs/x.md')
const writePackageA = (folder: string, ...more: string[]) =>
  writePackage(
    folder,
    { dependencies: { b: '2' }, optionalDependencies: { native: '1' } },
    'prebuilds/linux-arm64/a.node',
    ...more,
  )

t.test(
  'the tarball is the same wherever npm has put the packages, and holds no code for another system',
  needsPrograms('tar'),
  async (t) => {
    const global = writeSkein('lib/node_modules/skein')
    writePackageA(
      'lib/node_modules/skein/node_modules/a',
      'prebuilds/darwin-x64+arm64/a.node',
      'build/Release/a.node',
      '.DS_Store',
    )
    writePackage('lib/node_modules/skein/node_modules/a/node_modules/b', { version: '2.0.0' })
    writePackage('lib/node_modules/skein/node_modules/b', {})
    writePackage('lib/node_modules/skein/node_modules/native', {}, 'darwin.node')

    const local = writeSkein('app/node_modules/skein')
    writePackage('app/node_modules/skein/node_modules/b', {})
    symlinkSync(writePackageA('store/node_modules/a'), join(top, 'app/node_modules/a'))
    writePackage('store/node_modules/b', { version: '2.0.0' })
    writePackage('app/node_modules/acme-client', { version: '5.4.0' })

    const [first, second] = [packSkein(global), packSkein(local)]
    t.strictSame(pathsIn(first.skein), [
      'package.json',
      'dist/npm/cli.js',
      'node_modules/a/package.json',
      'node_modules/a/prebuilds/linux-arm64/a.node',
      'node_modules/b/package.json',
      'node_modules/a/node_modules/b/package.json',
    ])
    // A tarball's name includes a hash of its contents.
    t.equal(second.skein.name, first.skein.name)
    t.strictSame([first.acme, first.acmeCommand], [undefined, 'npm install --global acme-client'])
    t.match(second.acme?.name, /^5\.4\.0-/)
    writeFileSync(join(local, 'dist/npm/cli.js'), 'another build')
    t.not(packSkein(local).skein.name, first.skein.name)
  },
)

t.test('a missing dependency is named', async (t) => {
  t.throws(() => packSkein(writeSkein('broken/skein')), { code: 'ERR_SKEIN_MODULE_MISSING', detail: { module: 'a' } })
})
