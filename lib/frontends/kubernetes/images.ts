/**
 * Handles built and local images in a Kubernetes export. Kubernetes must pull them from a registry, so the export lists the
 * `docker` commands that push them to one.
 */

import { posix } from 'node:path'
import { commandText } from '../../base/text/command-text.js'
import { parseImage, readImage } from '../../model/data/image.js'
import { invalidOption } from '../../model/options.js'
import type { ExportDraft, ExportedService } from './draft.js'
import type { ImageBuild } from './input.js'

/** Maps each such image to its name in the registry, and adds the commands that put it there. */
export function imagesOf(draft: ExportDraft, apps: readonly ExportedService[]): ReadonlyMap<string, string> {
  const builds = new Map(draft.input.builds?.map((build) => [build.service, build]))
  const registry = draft.input.registry?.replace(/\/$/, '')
  if (registry !== undefined && readImage(`${registry}/image`) === undefined)
    throw invalidOption('registry', '--registry: expected a host with an optional path, such as ghcr.io/team', undefined)
  const images = new Map<string, string>()
  for (const app of apps) {
    const { image = '', localImage } = app.resolved.task
    const build = builds.get(app.spec.name)
    if ((build ?? localImage) === undefined || images.has(image)) continue
    const { namesRegistry, repository, tag } = parseImage(image)
    if (registry === undefined && !namesRegistry) {
      const message = `${app.spec.name} runs ${image}, which no registry has; name one from which Kubernetes can pull, as with --registry ghcr.io/team`
      throw invalidOption('registry', message, undefined)
    }
    const isThere = registry === undefined || image.startsWith(`${registry}/`)
    const moved = (suffix: string) => `${registry}/${repository.replace(/^library\//, '')}${suffix}:${tag}`
    let pushed = isThere ? image : moved('')
    for (let count = 2; [...images.values()].includes(pushed); count++) pushed = moved(`-${count}`)
    images.set(image, pushed)
    draft.commands.push(build ? buildCommand(draft, build, pushed) : `docker tag ${commandText([image, pushed])}`)
    draft.commands.push(`docker push ${commandText([pushed])}`)
    if (tag === 'latest')
      draft.note(
        app,
        'task.image',
        `Kubernetes rolls out only a changed name, so give each release of ${pushed} a tag of its own`,
      )
    if (build?.dockerfileInline !== undefined)
      draft.note(app, 'task.image', 'the docker build command reads the text of `dockerfile_inline` from standard input')
  }
  return images
}

/** An argument that looks like a secret takes its value from the shell. */
function buildCommand(draft: ExportDraft, build: ImageBuild, image: string): string {
  const {
    service: _,
    context,
    dockerfile,
    dockerfileInline,
    args = {},
    labels = {},
    target,
    network,
    noCache,
    pull,
    ...rest
  } = build
  rest satisfies Record<string, never>
  const file =
    dockerfileInline === undefined
      ? dockerfile && (posix.isAbsolute(dockerfile) ? dockerfile : posix.join(context, dockerfile))
      : '-'
  const argv = [
    ...['-t', image],
    ...(file ? ['-f', file] : []),
    ...(target ? ['--target', target] : []),
    ...(network ? ['--network', network] : []),
    ...(noCache ? ['--no-cache'] : []),
    ...(pull ? ['--pull'] : []),
    ...Object.entries(args).flatMap(([name, value]) => [
      '--build-arg',
      looksSecret(name) || draft.input.holdsSecret?.(value) ? name : `${name}=${value}`,
    ]),
    ...Object.entries(labels).flatMap(([name, value]) => ['--label', `${name}=${value}`]),
    context,
  ]
  return `docker build ${commandText(argv)}`
}

/** Guesses from a variable's name whether its value is a secret. */
export function looksSecret(name: string): boolean {
  return /(?:PASSWORD|PASSWD|_PASS|SECRET|TOKEN|_KEY)$/i.test(name)
}
