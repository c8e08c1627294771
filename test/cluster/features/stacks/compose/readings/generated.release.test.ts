/**
 * Loads seeded random Compose projects, and compares the result with that of the real Docker Compose. Outside Compose mode, where
 * Swarm's rules apply, compares it with 0.7.0, the last release that had only those rules.
 */
import { spawnSync } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { loadStack, type Stack } from '../../../../../../lib/features/stacks/compose/index.js'
import { lacksRelease, releaseArchive, unpack } from '../../../../../support/earlier-releases.js'
import { realCompose } from '../../../../../support/real-compose.js'
import { projectOf } from './projects.js'
import { makeScratchDir, skein, stackFlags, writeProject } from './support.js'

const seeds = process.env.SEED ? process.env.SEED.split(',').map(Number) : Array.from({ length: 500 }, (_, index) => index + 1)
const lacksEarlier = lacksRelease('0.7.0')
t.setTimeout(900_000)

/** Flattens the stack to paths and values, without what Compose's output spells out or reorders. */
function settingsOf({ name, services, builds, networks }: Stack): Map<string, unknown> {
  const settings = new Map<string, unknown>([['name', name]])
  const add = (path: string, value: unknown): void => {
    if (typeof value !== 'object' || value === null) settings.set(path, value)
    else for (const [key, inner] of Object.entries(value)) add(`${path}.${key}`, inner)
  }
  const sorted = (items: readonly unknown[] = []) =>
    items.map((item) => JSON.stringify(item, Object.keys(item as object).sort())).sort()
  for (const { task, ports = [], ...spec } of services) {
    const { mounts = [], secrets, networks: joined = [], container: { devices, hosts = [], ...container } = {}, ...rest } = task
    add(spec.name, { ...spec, ...rest, ...container, networks: joined.toSorted(), hosts: hosts.toSorted() })
    add(
      `${spec.name}.ports`,
      sorted(ports.map((port) => ({ protocol: 'tcp', address: '0.0.0.0', ...(port as object), mode: undefined }))),
    )
    add(
      `${spec.name}.secrets`,
      sorted(secrets)
        .map((text) => text.replace('/run/secrets/', ''))
        .sort(),
    )
    add(
      `${spec.name}.devices`,
      devices?.map((text) => [...new Set(text.replace(/:rwm$/, '').split(':'))].join(':')),
    )
    for (const mount of mounts) add(`${spec.name}.mounts.${mount.target}`, { ...mount, createSource: undefined })
  }
  for (const build of builds) add(`${build.service}.build`, { dockerfile: 'Dockerfile', ...build })
  for (const network of networks) add(network.name, network)
  return settings
}

function differing(wanted: Stack, got: Stack): readonly string[] {
  const [first, second] = [settingsOf(wanted), settingsOf(got)]
  return [...new Set([...first.keys(), ...second.keys()])]
    .filter((path) => first.get(path) !== second.get(path))
    .map((path) => `${path}: ${first.get(path)} in Compose, ${second.get(path)} in skein`)
}

/** The deliberate differences: each kind of warning excuses only its own kind of difference. */
function isWarnedOf(difference: string, { name, warnings }: Stack): boolean {
  const [, service, key, rest] = new RegExp(`^${name}_(\\w+)\\.(?:build\\.)?(\\w+)\\./?(\\w+)`).exec(difference) ?? []
  const inFile = {
    env: `environment.${rest}`,
    labels: `labels.${rest}`,
    args: `build.args.${rest}`,
    hosts: 'extra_hosts',
    mounts: 'volumes',
    devices: 'devices',
    secrets: 'secrets',
    dependsOn: 'depends_on',
  }
  const path = `services.${service}.${inFile[key as keyof typeof inFile]}`
  return warnings.some(
    (each) =>
      (each.path.startsWith(path) && /Compose/.test(each.why)) ||
      (/# note/.test(difference) && /drops the comment/.test(each.why)),
  )
}

t.test(
  'generated projects show no silent difference from Compose',
  { skip: !realCompose && 'docker-compose is missing; set COMPOSE' },
  async (t) => {
    const scratch = makeScratchDir(t)
    const failures: string[] = []
    const counts = { same: 0, warned: 0, invalid: 0, unlikeSwarm: 0 }
    const read = async (cwd: string, project: Parameters<typeof skein>[1], flags: string) => {
      const { code, out, err } = await skein(cwd, project, `stack config ${flags} --format json`)
      return code === 0 ? (JSON.parse(out) as Stack) : err
    }
    // Loads the fully resolved output of `compose config` with skein, so that both sides can be compared as service specs.
    const readFlat = (dir: string, text: string) => {
      const model = JSON.parse(text)
      // Compose prints the default network name, which skein would treat as an explicit setting.
      for (const [key, network] of Object.entries<{ name?: string }>(model.networks ?? {}))
        if (network?.name === `${model.name}_${key}`) delete network.name
      writeFileSync(join(dir, 'flat.json'), JSON.stringify(model))
      return read(dir, {}, '-c flat.json --mode compose --profile *')
    }
    for (const seed of seeds) {
      const project = projectOf(seed)
      const dir = join(scratch, String(seed))
      const cwd = writeProject(join(dir, 'shop'), project)
      const { flags = '' } = project
      const env = { PATH: process.env.PATH, HOME: scratch, DOCKER_HOST: `unix://${scratch}/none`, ...project.env }
      const args = [...flags.split(' ').filter(Boolean), 'config', '--format', 'json']
      const real = spawnSync(realCompose as string, args, { cwd, env, encoding: 'utf8' })
      if (real.status !== 0) {
        counts.invalid += 1
        t.comment(`seed ${seed}: ${real.stderr.trim().split('\n').at(-1)}`)
        continue
      }
      const wanted = await readFlat(dir, real.stdout)
      const got = await read(cwd, project, `${stackFlags(project)} --mode compose`)
      if (typeof wanted === 'string' || typeof got === 'string') {
        failures.push(`seed ${seed}: ${[wanted, got].filter((each) => typeof each === 'string')}`)
        continue
      }
      const printed = await readFlat(dir, (await skein(cwd, project, `compose ${flags} config --format json`)).out)
      const swarm = await read(cwd, project, stackFlags(project))
      const differences = differing(wanted, got)
      const isUnlikeSwarm = typeof swarm !== 'string' && differing(got, swarm).length > 0
      const found = [
        ...differences.filter((each) => !isWarnedOf(each, got)),
        ...(typeof printed === 'string' ? [printed] : differing(got, printed)).map((each) => `compose config: ${each}`),
        ...(isUnlikeSwarm && !swarm.warnings.some(({ why }) => /^Compose (?!rejects)/.test(why))
          ? ['no warning outside Compose mode']
          : []),
      ]
      failures.push(...found.map((each) => `seed ${seed}: ${each}`))
      counts[differences.length === 0 ? 'same' : 'warned'] += 1
      counts.unlikeSwarm += Number(isUnlikeSwarm)
    }
    t.comment(JSON.stringify(counts))
    t.strictSame(failures, [], 'SEED=1,2 repeats some projects')
    t.ok(
      counts.invalid <= seeds.length / 50 && counts.same >= seeds.length / 2,
      'the projects are valid, and most need no warning',
    )
  },
)

t.test('outside Compose mode, generated projects mean what they meant in 0.7.0', { skip: lacksEarlier }, async (t) => {
  const scratch = makeScratchDir(t)
  unpack(releaseArchive('0.7.0'), join(scratch, 'earlier'))
  symlinkSync(fileURLToPath(new URL('../../../../../../../node_modules', import.meta.url)), join(scratch, 'node_modules'))
  const earlier: { loadStack: typeof loadStack } = await import(pathToFileURL(join(scratch, 'earlier/dist/npm/compose.js')).href)
  const meaning = ({ name, services, builds, secrets, networks, leftOut }: Stack) => ({
    name,
    services,
    builds,
    secrets,
    networks,
    leftOut,
  })
  const changed: number[] = []
  let compared = 0
  for (const seed of seeds) {
    const project = projectOf(seed)
    const cwd = join(scratch, String(seed), 'shop')
    writeProject(cwd, project)
    const files = Object.keys(project.files)
      .slice(0, 3)
      .map((file) => resolve(cwd, file))
    const before = await earlier.loadStack(files, { env: project.env }).catch(() => undefined)
    if (before === undefined) continue
    compared += 1
    if (!isDeepStrictEqual(meaning(await loadStack(files, { env: project.env })), meaning(before))) changed.push(seed)
  }
  t.strictSame(changed, [])
  t.ok(compared >= seeds.length / 3, `0.7.0 accepts ${compared} projects`)
})
