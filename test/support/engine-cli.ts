/** Helpers for tests with a real Docker engine: running the skein CLI, running scripts in containers, and pushing images. */
import { execFile } from 'node:child_process'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import type { TestEngine } from './engine.js'

export const cliMain = fileURLToPath(new URL('../../npm/cli.js', import.meta.url))

/** Returns a function that runs a command line against the peer of `dir`. */
export function cliOf(dir: string): (line: string) => Promise<{ readonly code: unknown; readonly text: string }> {
  return (line) =>
    new Promise((resolve) => {
      const options = { env: { ...process.env, SKEIN_DIR: dir } }
      execFile(process.execPath, [cliMain, ...line.split(' ')], options, (error, out, err) =>
        resolve({ code: error?.code ?? 0, text: out + err }),
      )
    })
}

export async function containersOf({ docker }: TestEngine, service: string): Promise<readonly string[]> {
  return (await docker.listContainers({ filters: { label: [`skein.service.name=${service}`] } })).map(({ Id }) => Id)
}

/** The output of a script in the service's first container. */
export async function runIn(engine: TestEngine, service: string, script: string): Promise<string> {
  const [id = `no container of ${service}`] = await containersOf(engine, service)
  const exec = await engine.docker
    .getContainer(id)
    .exec({ Cmd: ['sh', '-c', script], AttachStdout: true, AttachStderr: true, Tty: true })
  return (await text(await exec.start({ Tty: true }))).replaceAll('\r', '').trim()
}

/** The output of a script in a new container of the image. */
export async function runInImage({ docker }: TestEngine, Image: string, script: string): Promise<string> {
  const container = await docker.createContainer({
    Image,
    Cmd: ['sh', '-c', `${script}; echo`],
    Tty: true,
    HostConfig: { NetworkMode: 'host' },
  })
  await container.start()
  await container.wait()
  const output = await text(await container.logs({ stdout: true, follow: true }))
  await container.remove({ force: true })
  return output.replaceAll('\r', '').trim()
}

/** Pushes an image, and removes it from the engine. Returns its digest. */
export async function publish({ docker }: TestEngine, name: string, login = { username: '', password: '' }): Promise<string> {
  const output = await text(
    await docker.getImage(name).push({ authconfig: { ...login, serveraddress: name.split('/')[0] ?? '' } }),
  )
  const digest = /digest: (sha256:\w+)/.exec(output)?.[1]
  if (digest === undefined) throw new Error(`pushing ${name} failed: ${output}`)
  await docker.getImage(name).remove()
  return digest
}
