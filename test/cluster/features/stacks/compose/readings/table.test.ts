/**
 * Tests how small Compose projects load under Swarm's rules and under Docker Compose's, and tests `skein compose config`. `skein`
 * runs the CLI in this process, so neither a cluster nor Compose is needed.
 *
 * Each imported case has its files, a `probe` that extracts one value, and the value expected in each mode. The `differing` cases
 * depend on the mode (such as the precedence of env files), and warn in Swarm mode. The `deliberate` ones differ from Compose and
 * warn in both modes. The `accepted` ones load the same in both, without a warning.
 */
import { join } from 'node:path'
import t from 'tap'
import { loadStackText, type Stack } from '../../../../../../lib/features/stacks/compose/index.js'
import { accepted, deliberate, differing } from './cases.js'
import { makeScratchDir, skein, stackFlags, writeProject } from './support.js'

t.test('Compose mode follows Docker Compose, and Swarm mode warns of each difference', async (t) => {
  const scratch = makeScratchDir(t)
  for (const [index, [name, each]] of Object.entries({ ...differing, ...deliberate, ...accepted }).entries()) {
    const cwd = writeProject(join(scratch, String(index), 'shop'), each)
    for (const mode of ['swarm', 'compose'] as const) {
      const { code, out, err } = await skein(cwd, each, `stack config ${stackFlags(each)} --mode ${mode} --format json`)
      if (!t.equal(code, 0, `${name}, ${mode}: ${code === 0 ? 'accepted' : err}`)) continue
      const { services, builds } = JSON.parse(out) as Stack
      const web = services.find((spec) => spec.name.endsWith('_web'))
      t.strictSame(web && each.probe(web, builds[0]?.context), each[mode] ?? each.swarm)
      t.match(err, (mode === 'swarm' || each.compose === undefined ? each.warning : undefined) ?? /^$/)
      // One case has this value in an invalid line of `.env`. The warning must not print it.
      t.notMatch(err, 'hidden')
    }
  }
})

t.test('a value that repeats an overridden one wins, with a warning', async (t) => {
  const level = (name: string, base: string, value: string) =>
    `  ${name}: {${base}, environment: [A=${value}], volumes: [/${value}:/data]}\n`
  const text = `services:\n${level('a', 'image: a', 'one')}${level('b', 'extends: a', 'two')}${level('c', 'extends: b', 'one')}`
  const { out, err } = await skein(
    writeProject(makeScratchDir(t), { files: { 'compose.yaml': text } }),
    {},
    'compose config --format json',
  )
  t.match(JSON.parse(out).services.c, { environment: { A: 'one' }, volumes: ['/one:/data'] })
  t.strictSame(err.match(/services\.[\w.]+/g)?.sort(), ['services.c.environment.A', 'services.c.volumes'])
})

t.test('compose config prints the active services with absolute paths, or only checks them', async (t) => {
  const text =
    'services: {web: {build: {args: [A]}, volumes: [./html:/html, data:/d]}, debug: {image: d, profiles: [x]}}\nvolumes: {data: }'
  const cwd = writeProject(join(makeScratchDir(t), 'shop'), {
    files: { 'compose.yaml': text, '.env': 'A=1', 'bad.yaml': 'services: {web: {imag: x}}' },
  })
  const config = (line: string) => skein(cwd, {}, `compose ${line}`, { connect: () => Promise.reject(new Error('no cluster')) })
  t.strictSame(JSON.parse((await config('config --format json')).out), {
    name: 'shop',
    services: { web: { build: { context: cwd, args: { A: '1' } }, volumes: [`${join(cwd, 'html')}:/html`, 'data:/d'] } },
    volumes: { data: { name: 'shop_data' } },
  })
  t.match((await config('-p other config')).out, /^name: other\nservices:\n {2}web:/)
  t.equal((await config('--profile x config --services')).out, 'web\ndebug\n')
  t.strictSame(await config('config -q'), { code: 0, out: '', err: '' })
  t.match(await config('-f bad.yaml config --quiet'), { code: 1, out: /^$/, err: /did you mean `image`/ })
})

t.test("skein deploy still finds stack.yml, and skein compose finds only Compose's file names", async (t) => {
  const files = {
    'compose.yaml': 'services: {top: {image: a}}',
    'sub/stack.yml': 'x-skein-mode: compose\nservices: {near: {image: a}}',
  }
  const cwd = writeProject(makeScratchDir(t), { files, cwd: 'sub' })
  t.equal((await skein(cwd, {}, 'stack config -q')).out, 'sub_near\n')
  t.equal((await skein(cwd, {}, 'compose config --services')).out, 'top\n')
})

t.test('naming a service enables its profiles, and those of its required dependencies', async (t) => {
  const needs = 'depends_on: {b: {}, c: {required: false}}'
  const text = `services: {a: {command: x, profiles: [a], ${needs}}, b: {command: x, profiles: [b]}, c: {command: x, profiles: [c]}}`
  for (const name of ['a', 's_a']) t.strictSame((await loadStackText(text, { stack: 's', enable: [name] })).leftOut, ['s_c'])
})
