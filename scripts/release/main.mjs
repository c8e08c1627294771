// Prepares a release, or starts the next one. It never commits, tags, publishes or pushes. RELEASING.md has the whole procedure.
import { copyFileSync, cpSync, existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { parseArgs } from 'node:util'
import { endAllContained } from '../test/contained.mjs'
import { installNode } from '../test/node-versions.mjs'
import { changedFiles, confineToCheckout, root, run, testedTarball, workDir } from './checkout.mjs'
import { installInEmptyProject, testTarball } from './tarball.mjs'
import {
  checkVersion,
  currentLevel,
  currentVersion,
  dateChangelog,
  isListed,
  isTagged,
  listRelease,
  setVersion,
} from './version.mjs'

const usage = `usage: npm run release -- VERSION [--node N]...   prepares a release, and also tests its tarball on Node N
       npm run release -- --next                  starts the next release, after this one has been tagged`

let isInterrupted = false

try {
  const { version, nodes } = readArguments()
  const changed = changedFiles()
  if (changed !== '') throw new Error(`The working tree has changes. Commit or stash them first:\n${changed}`)
  await (version === undefined ? startNext(currentVersion()) : prepare(version, nodes))
} catch (error) {
  console.error(`release: ${error.message}`)
  process.exitCode = 1
}

function readArguments() {
  const options = { node: { type: 'string', multiple: true }, next: { type: 'boolean' } }
  try {
    const { values, positionals } = parseArgs({ options, allowPositionals: true })
    if (positionals.length !== (values.next ? 0 : 1)) throw new Error('Give either one version or --next.')
    if (values.next && values.node) throw new Error('--node needs a version to release.')
    if (values.node?.some((each) => !/^\d+(\.\d+){0,2}$/.test(each))) throw new Error('--node takes a version, such as 24.')
    return { version: positionals[0], nodes: values.node ?? [] }
  } catch (error) {
    throw new Error(`${error.message}\n${usage}`)
  }
}

async function prepare(version, nodes) {
  checkVersion(version)
  const tarball = join(workDir, `skein-${version}.tgz`)
  const tested = testedTarball(version)
  // A tarball of an earlier run must not pass for the result of this one.
  rmSync(tested, { force: true })
  await runSteps([
    [`Set the version to ${version}`, () => setVersion(version)],
    ['Date the changelog', () => dateChangelog(version, new Date())],
    ['Build, and generate the reference', () => run(['npm', 'run', 'reference'])],
    ['Pack the tarball', () => run(['npm', 'pack', '--pack-destination', workDir])],
    [`Write the fixtures of feature level ${currentLevel()} if they are missing`, () => addFixtures(tarball, currentLevel())],
    [`Test the tarball on Node ${process.versions.node}`, () => testTarball(tarball, version, process.execPath)],
    ...nodes.map((node) => [
      `Test the tarball on Node ${node}`,
      async () => testTarball(tarball, version, await installNode(node)),
    ]),
    ['Keep the tarball', () => move(tarball, tested)],
  ])
  const commit = `  git add --all && git commit -m "Release ${version}"\n`
  console.log(`
The tested tarball is ${relative(root, tested)}. Nothing was committed or published. Next:
${changedFiles() === '' ? '' : `  git status   # review the changes\n${commit}`}  # run the tests in RELEASING.md, and this command again after any fix
  git tag v${version}`)
}

/** The packed build writes and opens them in a project, so that a failure leaves nothing half-written in test/data. */
async function addFixtures(tarball, level) {
  const name = `format-${level}`
  const data = join(root, 'test', 'data')
  const files = [name, `${name}.backup`, `${name}.off-site`, `${name}.json`]
  const missing = files.filter((file) => !existsSync(join(data, file)))
  if (missing.length === 0) return
  if (missing.length < files.length)
    throw new Error(`test/data lacks ${missing.join(', ')}. Restore that from git, or delete ${name}* if it was never released.`)
  const cwd = await installInEmptyProject(tarball)
  copyFileSync(join(import.meta.dirname, 'fixtures.mjs'), join(cwd, 'fixtures.mjs'))
  const program = `import { openFixtures, writeFixtures } from './fixtures.mjs'
await writeFixtures('${name}', ${level})
await openFixtures('${name}')`
  await run([process.execPath, '--input-type=module', '-e', program], { cwd, timeoutMs: 120_000 })
  for (const file of files) cpSync(join(cwd, file), join(data, file), { recursive: true })
}

async function startNext(version) {
  const tested = testedTarball(version)
  if (isListed(version)) throw new Error(`${version} is already listed as an earlier release, so there is nothing to do.`)
  if (!isTagged(version)) throw new Error(`There is no tag v${version}. Release and tag that version first.`)
  if (!existsSync(tested)) throw new Error(`${relative(root, tested)} is missing. Copy the published tarball there.`)
  await runSteps([
    [`Record the API of ${version}`, () => run(['npm', 'run', 'api', '--', '--record', tested])],
    ['Make it the release that the upgrade tests start from', () => listRelease(version)],
    ['Give those tests its tarball', () => copyFileSync(tested, join(root, '.releases', `skein-${version}.tgz`))],
  ])
  console.log('\nNext, do the remaining steps of "Start the next release" in RELEASING.md, and commit.')
}

async function runSteps(steps) {
  confineToCheckout()
  // The commands run in process groups of their own, which Ctrl-C does not reach.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, interrupt)
  for (const [title, step] of steps) {
    console.log(title)
    try {
      await step()
      if (isInterrupted) throw new Error()
    } catch (error) {
      throw new Error(`The step "${title}" ${isInterrupted ? 'was interrupted.' : `failed: ${error.message}`}

Its files are in ${relative(root, workDir)}. The working tree was clean before, so this command undoes all changes:
  git restore . && git clean -fd`)
    }
  }
  rmSync(workDir, { recursive: true })
}

function interrupt() {
  isInterrupted = true
  void endAllContained()
}

function move(from, to) {
  mkdirSync(dirname(to), { recursive: true })
  renameSync(from, to)
}
