// Installs a tarball in an empty project, and uses it as the manual tells a new user to.
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { delimiter, dirname, join } from 'node:path'
import { read, run, workDir } from './checkout.mjs'

const install = (cwd, ...packages) => run(['npm', 'install', '--prefix', '.', '--no-audit', '--no-fund', ...packages], { cwd })

/** Starts the README's program three times on this host, and ends once all have heard who leads. */
export const threeTerminals = `node cluster.mjs a > a.log & a=$!
trap 'kill $a $b $c 2> /dev/null || true; wait' EXIT
until grep -qs 'runs here' a.log; do kill -0 $a; sleep 0.2; done
join=$(grep -o 'skein://.*' a.log)
node cluster.mjs b "$join" > b.log & b=$!
node cluster.mjs c "$join" > c.log & c=$!
until grep -qs ' leads' b.log && grep -qs ' leads' c.log; do kill -0 $b; kill -0 $c; sleep 0.2; done
cat b.log c.log
grep -q '^a leads' b.log
grep -q '^a leads' c.log`

/** Resolves to the project's directory. */
export async function installInEmptyProject(tarball) {
  hideCheckoutPackages()
  const project = mkdtempSync(join(workDir, 'project-'))
  // Without a package.json of its own, the project would import the checkout under the name `skein`.
  writeFileSync(join(project, 'package.json'), '{ "private": true }\n')
  await install(project, tarball)
  return project
}

/** Node also looks for packages in the project's parents, where the checkout's would stand in for a missing dependency. */
function hideCheckoutPackages() {
  const { packages } = JSON.parse(read('package-lock.json'))
  for (const path of Object.keys(packages).filter((each) => each.lastIndexOf('node_modules/') === 0)) {
    mkdirSync(join(workDir, path), { recursive: true })
    writeFileSync(join(workDir, path, 'package.json'), '{ "exports": {} }\n')
  }
}

/** @param node The path of the Node program to test with. */
export async function testTarball(tarball, version, node) {
  const cwd = await installInEmptyProject(tarball)
  const installed = (path) => readFileSync(join(cwd, 'node_modules', 'skein', path), 'utf8')
  const options = { cwd, env: { ...process.env, PATH: dirname(node) + delimiter + process.env.PATH }, timeoutMs: 120_000 }

  const printed = await run([join(cwd, 'node_modules', '.bin', 'skein'), '--version'], options)
  if (!printed.includes(version)) throw new Error(`\`skein --version\` printed ${printed}`)

  for (const page of ['README.md', 'docs/start/queue.md']) {
    const { file, program, script } = exampleOf(await withFreePorts(installed(page)), page)
    writeFileSync(join(cwd, file), program)
    await run(['sh', '-ec', page === 'README.md' ? threeTerminals : script], options)
  }

  // The adapters need optional peers, which the programs above had to do without.
  const { exports, peerDependencies } = JSON.parse(installed('package.json'))
  await install(cwd, ...Object.entries(peerDependencies).map(([name, range]) => `${name}@${range}`))
  const entries = Object.keys(exports).flatMap((path) => (path.endsWith('.json') ? [] : `skein${path.slice(1)}`))
  for (const entry of entries) {
    await run([node, '--input-type=module', '-e', `import '${entry}'`], options)
    await run([node, '-e', `require('${entry}')`], options)
    // Jest and some bundlers cannot require an ES module, and get the CommonJS build.
    await run([node, '--no-experimental-require-module', '-e', `require('${entry}')`], options)
  }
}

/**
 * The first program that a page tells its reader to save, and the commands of the next `console` block as a shell script. A
 * command with the comment `# repeat …` runs until it prints the beginning of each line that the page shows.
 */
export function exampleOf(text, page) {
  const [, file, program, session] =
    /\bSave [^\n]*? as `([^`]+)`[^\n]*\n+```js\n(.*?)^```$.*?^```console\n(.*?)^```$/ms.exec(text) ?? []
  if (file === undefined) throw new Error(`${page} has no program after "Save it as \`FILE\`" that a console block runs`)
  const lines = session.split(/^\$ /m).flatMap((part) => {
    const [line, ...shown] = part.split('\n')
    const [command, comment] = line.split(/ +# repeat\b/)
    if (command === '' || command.startsWith('npm install')) return []
    if (comment === undefined) return command
    const wanted = shown.map((each) => each.split('…')[0].trim()).filter(Boolean)
    return wanted.map((start) => `until ${command} | grep -qF '${start}'; do sleep 1; done`)
  })
  return { file, program, script: [...lines, 'wait'].join('\n') }
}

/** The tutorial's ports, 7001 to 7003, may be in use. */
async function withFreePorts(text) {
  const servers = [1, 2, 3].map(() => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => server.address().port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return text.replace(/\b700([123])\b/g, (_, number) => ports[number - 1])
}
