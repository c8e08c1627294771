import { existsSync } from 'node:fs'
import { relative, resolve } from 'node:path'
import type { Cluster, ConfigWithData, Service } from '../../api/types.js'
import { SkeinError } from '../../base/errors.js'
import type { ConfigPlan, Stack } from '../../compose/index.js'
import type { ServiceSpec } from '../../model/service.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { fileReader } from '../read-file.js'
import type { Session } from '../session.js'
import { waitForAll } from './stack-wait.js'

interface Done {
  readonly networksCreated: string[]
  readonly configsCreated: string[]
  readonly configsUpdated: string[]
  readonly created: string[]
  readonly updated: string[]
  readonly unchanged: string[]
  readonly removed: string[]
}

/** `skein stack deploy`: compares the stack with its files, and carries out the difference. */
export async function deploy(
  session: Session,
  name: string,
  options: { readonly composeFile: readonly string[]; readonly prune?: boolean; readonly detach?: boolean },
): Promise<ExitCode> {
  const { configPlan, deployPlan, loadStack } = await import('../../compose/index.js')
  const { cwd, env } = session.world
  const files = options.composeFile
    .flatMap((each) => filesIn(each, cwd))
    .map((each) => (each === '-' ? each : resolve(cwd, each)))
  const stack = await loadStack(files, { stack: name, env, cwd, read: fileReader(session) })
  sayNotes(session, stack)
  const cluster = await session.cluster()
  const current = await cluster.services.list({}, session.call)
  if (current.stale) session.output.sayStale()
  const plan = deployPlan(current.items, stack, { prune: options.prune ?? false })
  const [taken] = plan.taken
  if (taken !== undefined) {
    const words = `${taken.name}: a service outside the stack has this name; remove it or deploy under another stack name; nothing was changed`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', words, { kind: 'service', name: taken.name })
  }
  const configs = configPlan(await presentConfigs(session, cluster, stack), stack)
  refuseConflictingConfigs(configs)
  const desired = [...plan.create, ...plan.update.map(({ spec }) => spec)]
  await refuseUnknown(session, cluster, { specs: desired, stack })
  const networks = await networksToMake(session, cluster, { specs: desired, stack })
  const unchanged = plan.unchanged.map((service) => service.name)
  const none = { networksCreated: [], configsCreated: [], configsUpdated: [], created: [], updated: [], removed: [] }
  const done: Done = { ...none, unchanged }
  const changed = await carryOut(session, cluster, { ...plan, networks, configs }, done)
  const detach = options.detach ?? false
  const lines = doneLines(done)
  if (!detach) {
    const services = [...changed, ...plan.unchanged]
    lines.push(...(await waitForAll(session, { services, removed: plan.remove })))
  }
  const { notHonoured, warnings } = stack
  session.output.value({ stack: name, ...done, notHonoured, warnings, converged: !detach }, lines.join('\n'), name)
  return exitCodes.done
}

/** Docker takes several files in one flag too, `-c a.yml,b.yml`; a name that holds a comma itself stays whole. */
function filesIn(flag: string, cwd: string): readonly string[] {
  return !flag.includes(',') || existsSync(resolve(cwd, flag)) ? [flag] : flag.split(',')
}

/** The cluster's configs that have the same names as the stack's configs. */
async function presentConfigs({ call }: Session, cluster: Cluster, { configs }: Stack): Promise<readonly ConfigWithData[]> {
  if (configs.length === 0) return []
  const desired = new Set(configs.map(({ name }) => name))
  const { items } = await cluster.configs.list({}, call)
  return await Promise.all(items.filter(({ name }) => desired.has(name)).map(({ id }) => cluster.configs.get(id, call)))
}

function refuseConflictingConfigs({ taken, differing }: ConfigPlan<ConfigWithData>): void {
  const [foreign] = taken
  if (foreign !== undefined) {
    const words = `config ${foreign.name} is there, and not of this stack; use it by \`external: true\`, or give yours another \`name\`; nothing was changed`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', words, { kind: 'config', name: foreign.name })
  }
  const [other] = differing
  if (other !== undefined) {
    const words = `config ${other.name} is there with other data, and those never change; give the new ones another \`name\`, as ${other.name}-2; nothing was changed`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', words, { kind: 'config', name: other.name })
  }
}

/** Checks for missing secrets and configs before any write, so that the deploy does not stop halfway. */
async function refuseUnknown(
  { call }: Session,
  cluster: Cluster,
  { specs, stack }: { readonly specs: readonly ServiceSpec[]; readonly stack: Stack },
): Promise<void> {
  const own = new Set(stack.configs.map(({ name }) => name))
  const used = specs.flatMap(({ name: service, task: { secrets = [], configs = [] } }) => [
    ...secrets.map((use) => ({ service, kind: 'secret' as const, name: typeof use === 'string' ? use : use.secret })),
    ...configs.map((use) => ({ service, kind: 'config' as const, name: typeof use === 'string' ? use : use.config })),
  ])
  for (const kind of ['secret', 'config'] as const) {
    const named = used.filter((use) => use.kind === kind && !(kind === 'config' && own.has(use.name)))
    if (named.length === 0) continue
    const known = new Set((await cluster[`${kind}s`].list({}, call)).items.map(({ name }) => name))
    const missing = named.find(({ name }) => !known.has(name))
    if (missing === undefined) continue
    const words = `${missing.service}: the cluster has no ${kind} ${missing.name}; create it with \`skein ${kind} create ${missing.name} FILE\`; nothing was changed`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', words, { kind, ref: missing.name })
  }
}

/** Returns the stack's networks that must be created. Throws if an external network is missing. */
async function networksToMake(
  { call }: Session,
  cluster: Cluster,
  { specs, stack }: { readonly specs: readonly ServiceSpec[]; readonly stack: Pick<Stack, 'networks'> },
): Promise<Stack['networks']> {
  if (specs.every(({ task }) => task.networks === undefined)) return []
  const known = new Set((await cluster.networks.list({}, call)).items.map(({ name }) => name))
  const lacking = stack.networks.filter(({ name }) => !known.has(name))
  for (const { name } of lacking) known.add(name)
  for (const { name, task } of specs) {
    const missing = (task.networks ?? []).find((network) => !known.has(network))
    if (missing === undefined) continue
    const words = `${name}: the cluster has no network ${missing}; create it with \`skein network create ${missing}\`; nothing was changed`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', words, { kind: 'network', ref: missing })
  }
  return lacking
}

type Plan = ReturnType<typeof import('../../compose/index.js').deployPlan<Service>> & {
  readonly networks: Stack['networks']
  readonly configs: ConfigPlan<ConfigWithData>
}

async function carryOut(session: Session, cluster: Cluster, plan: Plan, done: Done): Promise<readonly Service[]> {
  const changed: Service[] = []
  try {
    for (const network of plan.networks) {
      await cluster.networks.create(network, session.call)
      done.networksCreated.push(network.name)
    }
    for (const config of plan.configs.create) {
      await cluster.configs.create(config, session.call)
      done.configsCreated.push(config.name)
    }
    for (const { current, labels } of plan.configs.relabel) {
      await cluster.configs.update(current.id, { labels }, session.call)
      done.configsUpdated.push(current.name)
    }
    for (const spec of plan.create) {
      changed.push(await cluster.services.create(spec, session.call))
      done.created.push(spec.name)
    }
    for (const { current, spec } of plan.update) {
      changed.push(await cluster.services.replace(current.id, spec, current.version, session.call))
      done.updated.push(spec.name)
    }
    // A deploy also retries unchanged services that ran out of restart attempts. Writing the same spec again triggers that.
    for (const service of plan.unchanged) {
      if (service.running < service.desired)
        await cluster.services.replace(service.id, service.spec, service.version, session.call)
    }
    for (const service of plan.remove) {
      await cluster.services.remove(service.id, session.call)
      done.removed.push(service.name)
    }
  } catch (error) {
    const sofar = doneLines(done)
      .filter((line) => !line.startsWith('='))
      .join(', ')
    session.output.say(
      `the deploy stopped half way; confirmed so far: ${sofar === '' ? 'nothing' : sofar}; the same command goes on from here`,
    )
    throw error
  }
  return changed
}

function doneLines({ networksCreated, configsCreated, configsUpdated, created, updated, unchanged, removed }: Done): string[] {
  return [
    ...networksCreated.map((name) => `+ network ${name} created`),
    ...configsCreated.map((name) => `+ config ${name} created`),
    ...configsUpdated.map((name) => `~ config ${name} updated`),
    ...created.map((name) => `+ ${name} created`),
    ...updated.map((name) => `~ ${name} updated`),
    ...unchanged.map((name) => `= ${name} unchanged`),
    ...removed.map((name) => `- ${name} removed`),
  ]
}

/** Prints the notes, sorted by file and line. */
function sayNotes({ output, world }: Session, { file: first, notHonoured, warnings }: Stack): void {
  const notes = [...notHonoured, ...warnings].map((note) => ({ ...note, file: note.file ?? first }))
  const files = [first, ...new Set(notes.map(({ file }) => file))]
  notes.sort((a, b) => files.indexOf(a.file) - files.indexOf(b.file) || a.line - b.line)
  for (const { file, line, path, why } of notes) {
    const shown = file === '-' ? 'stdin' : relative(world.cwd, file) || file
    output.say(`${shown}:${line}  ${path}: ${why}`)
  }
}
