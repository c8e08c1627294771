/**
 * `skein image`: pushes, lists and removes the images that the cluster stores itself, so that nodes can run them without a
 * registry.
 */

import type { Command } from 'commander'
import { formatMemory } from '../../../../base/text/size-text.js'
import type { StoredImage } from '../../../../protocol/contract/data/stored-images.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { addExamples } from '../../help/examples.js'
import { age, type Column } from '../../print/print.js'
import { transferView } from '../../print/transfer-view.js'
import type { CliSession } from '../../session.js'
import { removeEach } from '../remove-each.js'

export function addImageCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein image push shop:1.2', 'skein image ls', 'skein image rm shop:1.2'])
  const image = program.command('image').description('manage images stored in the cluster')
  const add = (usage: string, description: string): Command => addSharedOptions(image.command(usage).description(description))
  add('push', 'upload an image from the local Docker engine to the cluster; only missing layers are uploaded')
    .argument('<image>', 'image name and tag, used both locally and in the cluster')
    .option('--docker <socket>', 'Docker socket (default: DOCKER_HOST, or a standard location)')
    .option('--platform <platform>', 'platform of the image, if the nodes can only run it under emulation')
    .action(withSession(push))
  add('ls', 'list pushed and built images').addOption(allNamespacesOption()).action(withSession(list))
  add('rm', 'remove image tags; layers are retained while a service version uses them')
    .argument('<image...>', 'image names with tags')
    .option('--force', 'remove the image even if a service uses it')
    .action(withSession(remove))
}

async function push(
  session: CliSession,
  name: string,
  flags: { readonly docker?: string; readonly platform?: string },
): Promise<ExitCode> {
  const { images } = await session.cluster()
  const [socket, show] = [flags.docker ?? session.deps.findEngine?.(), transferView(session)]
  const pushed = await images.push(name, {
    signal: session.signal,
    onProgress: (doneBytes, sizeBytes) => doneBytes < sizeBytes && show(name, doneBytes, sizeBytes),
    ...(socket !== undefined && { socket }),
    ...(flags.platform !== undefined && { platform: flags.platform }),
  })
  const sizes = `${formatMemory(pushed.sentBytes)} of ${formatMemory(pushed.sizeBytes)} sent`
  session.output.value(pushed, `✔ ${pushed.name} (${shortId(pushed)}): ${sizes}; every node can run it`, pushed.name)
  return exitCodes.done
}

async function list(session: CliSession): Promise<ExitCode> {
  const columns: readonly Column<StoredImage>[] = [
    { head: 'NAME', text: ({ name, isEarlier }) => (isEarlier ? `${name} (earlier)` : name) },
    { head: 'ID', text: shortId },
    { head: 'PLATFORM', text: ({ platform }) => platform },
    { head: 'SIZE', text: ({ sizeBytes }) => formatMemory(sizeBytes) },
    { head: 'COPIES', text: ({ copies }) => (copies === 0 ? 'missing' : String(copies)) },
    { head: 'AGE', text: ({ updatedAt }) => age(updatedAt, session.deps.clock.wallMs()) },
    { head: 'SERVICES', text: ({ services }) => services.join(', ') },
  ]
  const all = await (await session.cluster()).images.list(session.call)
  // With --quiet, omit the earlier images of a tag, because scripts pass these names to `image rm`.
  const items = all.items.filter(({ isEarlier }) => !(isEarlier && session.output.options.quiet))
  session.output.list({ ...all, items }, columns, ({ name }) => name)
  return exitCodes.done
}

async function remove(
  session: CliSession,
  names: readonly string[],
  { force = false }: { readonly force?: boolean },
): Promise<ExitCode> {
  const { images } = await session.cluster()
  return await removeEach(session, names, (name) => images.remove(name, { ...session.call, force }))
}

function shortId({ digest }: StoredImage): string {
  return digest.slice('sha256:'.length, 19)
}
