/** Tests which Docker engine the test runner gives each file. */
import { chmodSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import t from 'tap'
import { root } from '../../support/documents.js'
import { createProject } from './project.js'

const load = (name: string) => import(new URL(`../../../../scripts/test/${name}.mjs`, import.meta.url).href)
const [{ namesOf, planOf }, { isContainerTest, splitByEngine }] = await Promise.all(['plan', 'placement'].map(load))

const all: string[] = namesOf(readdirSync(join(root, 'test'), { recursive: true }))

t.test('the list of container tests names exactly the system tests that start an engine', async (t) => {
  const system = all.filter((name) => name.startsWith('system/'))
  t.strictSame(
    all.filter(isContainerTest),
    system.filter((name) => startsEngine(join(root, 'test', `${name}.test.ts`))),
  )
})

t.test('only the release suite uses the installed engine, and it repeats the container tests of CI there', async (t) => {
  const names = [
    'system/drill.release',
    'system/frontends/cli/bash',
    'system/features/images/builds',
    'system/features/images/image-pins.release',
    'system/features/backup/off-site.release',
  ]
  const [drill, bash, builds, pins, offSite] = names
  // Columns: a command line, the files that get the newest engine or none, and the files that get the installed one.
  for (const [line, usual, installed] of [
    ['--suite system', [bash, builds], []],
    [`test/${offSite}.test.ts`, [offSite], []],
    ['--suite release', [drill, pins], [builds, pins, offSite]],
    [`--suite release test/${builds}.test.ts`, [], [builds]],
    ['--suite release --suite system', [drill, bash, builds, pins], [builds, pins, offSite]],
  ] as const)
    t.strictSame(splitByEngine(planOf(line.split(' '), names), names), { usual, installed }, line)
})

t.test('a release run starts each file with its engine, and a replay names that engine', { timeout: 120_000 }, async (t) => {
  const { dir, write, writeTest, run } = createProject(t)
  for (const engine of ['installed', 'other']) {
    write(`${engine}/dockerd`, '#!/bin/sh\n')
    chmodSync(join(dir, engine, 'dockerd'), 0o755)
  }
  const { PATH } = process.env
  process.env.PATH = `${join(dir, 'installed')}${delimiter}${PATH}`
  t.teardown(() => {
    process.env.PATH = PATH
  })
  for (const name of ['builds', 'image-pins.release'])
    writeTest(`system/features/images/${name}`, `t.test('a', async (t) => t.fail(process.env.SKEIN_TEST_DOCKERD))`)

  const { output } = await run('--suite', 'release', '--engine', 'other')
  for (const [label, name, engine] of [
    ['', 'builds', 'installed'],
    ['', 'image-pins.release', 'installed'],
    ['newest engine: ', 'image-pins.release', 'other'],
  ]) {
    t.match(output, new RegExp(`not ok: ${label}system/features/images/${name} > a > .*/${engine}/dockerd\n`))
    t.match(output, new RegExp(`replay: npm test -- test/system/features/images/${name}.test.ts --engine '.*/${engine}'\n`))
  }
  t.match(output, /\n1 passed, 3 failed\n$/)
  t.match(await run('--engine', 'missing'), { end: 1, output: /^--engine: .*missing holds no dockerd/ })
})

/** Follows the file's imports within test/. */
function startsEngine(path: string, seen = new Set([join(root, 'test', 'support', 'engine.ts')])): boolean {
  if (seen.has(path) || !path.startsWith(join(root, 'test')) || !existsSync(path)) return false
  seen.add(path)
  const source = readFileSync(path, 'utf8')
  const imports = [...source.matchAll(/from '(\.[^']+)\.js'/g)].map(([, name]) => join(dirname(path), `${name}.ts`))
  return /\.(startEngine|sharedEngine)\(/.test(source) || imports.some((each) => startsEngine(each, seen))
}
