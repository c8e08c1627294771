/** `skein stack export --kubernetes`. The manifests go to stdout, and the notes and commands to stderr. */

import { SkeinError } from '../../../../base/errors.js'
import { localPath, relative } from '../../../../base/paths.js'
import type { PayloadKind } from '../../../../model/data/payload.js'
import { isOneOff } from '../../../../model/spec/one-off.js'
import { firstNames, namesUsed, withGenerations } from '../../../../model/stacks/generations.js'
import type { StackNetwork } from '../../../../model/stacks/loaded-stack.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { hiddenValue } from '../../../../model/tenants/hidden.js'
import type { ExportInput, ExportNote, LocalPath, PayloadOrigin } from '../../../kubernetes/index.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { readLocalFiles } from '../../local-files.js'
import { repeatedSecrets, secretDetector } from '../../repeated-secrets.js'
import type { CliSession } from '../../session.js'
import { dialectOptionsOf, type FileFlags, printDiagnostics, stackInputsOfFlags } from './stack-files.js'
import { servicesOf } from './stack-services.js'

interface ExportFlags extends FileFlags {
  readonly registry?: string
}

/** A stack to export, read either from Compose files or from the cluster. */
interface Source {
  readonly input: ExportInput
  /** Prints the exporter's notes, with file and line if the stack came from files. */
  print(notes: readonly ExportNote[]): void
}

export async function printExport(session: CliSession, name: string | undefined, flags: ExportFlags): Promise<ExitCode> {
  const { exportStack, printManifests } = await import('../../../kubernetes/index.js')
  const isRunning = name !== undefined && (flags.composeFile ?? flags.envFile ?? flags.profile) === undefined
  const source = isRunning ? await fromCluster(session, name) : await fromFiles(session, name, flags)
  const exported = exportStack({ ...source.input, registry: flags.registry })
  const { output } = session
  const items = exported.manifests.map(({ object }) => object)
  const ids = items.map(({ kind, metadata }) => `${kind.toLowerCase()}/${metadata.name}`)
  if (output.options.format === 'table' && !output.options.quiet) output.bytes(Buffer.from(printManifests(exported)))
  else output.value({ apiVersion: 'v1', kind: 'List', items }, [], ids)
  source.print(exported.notes)
  if (exported.commands.length > 0) output.print('Before kubectl apply, run:')
  for (const command of exported.commands) output.quote(`  ${command}`)
  return exitCodes.done
}

/**
 * Reads the stack from its Compose files. The `survey` has the parsed stack, the local paths that it refers to, and where its
 * secrets and configs come from.
 */
async function fromFiles(session: CliSession, name: string | undefined, flags: FileFlags): Promise<Source> {
  const { surveyStack } = await import('../../../../features/stacks/compose/survey.js')
  const survey = await surveyStack(stackInputsOfFlags(session, name, flags), dialectOptionsOf(flags))
  const { stack, configs, exposed } = survey
  const displayPath = (path: string): string => `./${relative(session.deps.cwd, path)}`.replace(/^\.\/(?=\.\.)|\/$/, '')
  // The mounted local paths that a deploy would upload. They are read so that small ones can become ConfigMaps.
  const sent = new Set(survey.paths.flatMap(({ path, target, send }) => (target === undefined || send === false ? [] : path)))
  const paths = new Map<string, LocalPath>(
    [...sent].map((path) => [path, { displayPath: displayPath(path), files: readLocalFiles(localPath(path)) }]),
  )
  const withDisplayPaths = (origins: ReadonlyMap<string, PayloadOrigin>) =>
    new Map([...origins].map(([payload, origin]) => [payload, 'file' in origin ? { file: displayPath(origin.file) } : origin]))
  const secretFiles = [...survey.origins.secret.values()].flatMap(
    (origin) => ('file' in origin && readLocalFiles(origin.file)) || [],
  )
  const builds = stack.builds.map(({ hasImage: _hasImage, files: _files, ...build }) => ({
    ...build,
    context: displayPath(build.context),
  }))
  return {
    input: {
      stack: stack.name,
      services: stack.services,
      configs,
      origins: { secret: withDisplayPaths(survey.origins.secret), config: withDisplayPaths(survey.origins.config) },
      holdsSecret: secretDetector([...survey.secretTexts, ...secretFiles.map(({ data }) => data)]),
      paths,
      exposed,
      builds,
      internalNetworks: internalOf(stack.networks),
    },
    print(notes) {
      const inactive = stack.leftOut.map((service) => ({ service, path: '', why: 'left out, because no --profile names it' }))
      const placed = [...notes, ...inactive].map(({ service, path, why }) => ({ ...survey.locationOf(service, path), why }))
      printDiagnostics(session, { ...stack, warnings: [...stack.warnings, ...placed] })
    },
  }
}

function internalOf(networks: readonly Pick<StackNetwork, 'name' | 'engine'>[]): readonly string[] {
  return networks.flatMap(({ name, engine }) => (engine?.internal ? name : []))
}

/** Reads a deployed stack from the cluster, without the temporary services of one-off commands. */
async function fromCluster(session: CliSession, stack: string): Promise<Source> {
  const cluster = await session.cluster()
  const { items } = await servicesOf(session, cluster, stack)
  for (const { name, stopped } of items) if (stopped) session.output.warn(`${name} is stopped, but Kubernetes will run it`)
  const running = items.map(({ spec }) => spec).filter((spec) => !isOneOff(spec))
  if (running.some(({ task, preDeploy }) => Object.values({ ...task.env, ...preDeploy?.env }).includes(hiddenValue))) {
    const message = "this key may not read the values of variables; export with a deployer's key, or from the stack file with -c"
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'compose-file' })
  }
  const used = (kind: PayloadKind) => new Set(running.flatMap((spec) => namesUsed(spec, kind)))
  const stored = []
  for (const config of used('config')) stored.push(await cluster.configs.get(config, session.call))
  const usedSecrets = used('secret')
  const { items: allSecrets } = await cluster.secrets.list({}, session.call)
  const secrets = allSecrets.filter(({ name }) => usedSecrets.has(name))
  // Later versions of a secret or config are stored under names such as `NAME-2`. The export uses `NAME`, as the stack file does.
  const [configNames, secretNames] = [firstNames(stored), firstNames(secrets)]
  const services = running.map((spec) => withGenerations(withGenerations(spec, 'config', configNames), 'secret', secretNames))
  const configs = new Map(stored.map(({ name, data }) => [configNames.get(name) ?? name, data]))
  const sought = allSecrets.filter(({ name, labels }) => usedSecrets.has(name) || labels[stackLabel] === stack)
  // Find the secret values that also appear in the specs or configs, so that the exporter can recognise them.
  const holdsSecret = secretDetector(await repeatedSecrets(cluster, sought, { services, configs }, session.call))
  return {
    input: {
      stack,
      services,
      configs,
      holdsSecret,
      internalNetworks: internalOf((await cluster.networks.list({}, session.call)).items),
    },
    print(notes) {
      for (const { service, path, why } of notes) session.output.print(`${service}${path === '' ? '' : `  ${path}`}: ${why}`)
    },
  }
}
