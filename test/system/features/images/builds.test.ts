/**
 * Tests image builds with BuildKit and the classic builder, on a real Docker engine. It runs in a sandbox (the lab), where it
 * reaches only a private test registry.
 */
import { randomBytes } from 'node:crypto'
import { chmodSync, mkdirSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { type BuildSpec, createPeer, type DeployOptions, dockerDriver } from '../../../../lib/index.js'
import { engineNameOf } from '../../../../lib/model/data/stored-image.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { publish, runInImage } from '../../../support/engine-cli.js'

const lab = await enterLab()
t.setTimeout(600_000)
const login = { username: 'ci', password: 'secret' }
const [engine, registry] = await Promise.all([
  lab.startEngine({ flags: ['--insecure-registry=http://10.99.0.254:5000'] }),
  lab.startRegistry({ user: 'ci', password: 'secret' }),
])
const { docker } = engine
await engine.importBusybox('base:1')
const peer = await createPeer({ dir: lab.dir(), listen: '127.0.0.1:0', drivers: [dockerDriver({ socket: engine.socket })] })
t.teardown(() => peer.stop())
await peer.registries.login({ registry: registry.address, ...login })
const { Arch, ApiVersion } = await docker.version()
const lines: string[] = []

function build(dockerfileInline: string, more: Partial<BuildSpec> = {}) {
  lines.length = 0
  const spec = { context: lab.dir(), image: 'app', network: 'host', dockerfileInline, ...more }
  return peer.images.build(spec, { onOutput: (line) => lines.push(line) })
}

function contextWith(version: string | Buffer): string {
  const context = lab.dir()
  writeFileSync(`${context}/v`, version)
  utimesSync(`${context}/v`, 1, 1)
  return context
}

t.test("BuildKit's syntax builds, also when its frontend cannot be pulled", async (t) => {
  const text = [
    '# syntax=docker/dockerfile:1',
    'FROM base:1 AS unused\nRUN exit 1',
    'FROM base:1\nARG TARGETARCH\nCOPY --chmod=751 v /v',
    'RUN --mount=type=cache,target=/c --mount=target=/src echo $TARGETARCH $(ls -A /src) | tee /out',
  ]
  await build(text.join('\n'), { context: contextWith('1') })
  t.match(lines.join('\n'), new RegExp(`^#\\d+ ${Arch} v$`, 'm'))
  t.equal(await runInImage(engine, 'app', 'stat -c %a /v; cat /out'), `751\n${Arch} v`)
})

t.test('a heredoc is built correctly, or refused by a builder that lacks support', async (t) => {
  const text = 'FROM base:1\nRUN cat >/a <<EOF\nfirst\nEOF\nCOPY <<EOF /b\nsecond\nEOF'
  // A custom network, here `own`, makes skein use the classic builder.
  await t.rejects(build(text, { network: 'own' }), /heredoc in line 2 needs BuildKit/)
  if (ApiVersion === '1.41') return await t.rejects(build(text), /knows no heredocs; install Docker 23/)
  await build(text)
  return t.equal(await runInImage(engine, 'app', 'cat /a /b'), 'first\nsecond')
})

t.test('the context arrives whole, and a change is seen although size and time are the same', async (t) => {
  const context = contextWith('a')
  mkdirSync(`${context}/d/ignored`, { recursive: true })
  for (const name of ['d.txt', 'd/ä', 'd/ignored/kept', 'd/ignored/lost']) writeFileSync(`${context}/${name}`, '')
  mkdirSync(`${context}/many`)
  for (let at = 0; at < 300; at++) writeFileSync(`${context}/many/${at}`, 'x')
  writeFileSync(`${context}/large`, randomBytes(6_000_000))
  chmodSync(`${context}/large`, 0o4750)
  symlinkSync('v', `${context}/link`)
  writeFileSync(`${context}/.dockerignore`, 'd/ignored\n!d/ignored/kept')
  await build('FROM base:1\nCOPY . /in', { context })
  t.notMatch(lines.join('\n'), 'classic')
  const script = 'cd /in; echo $(ls -A) $(find d -type f | sort) $(cat many/* | wc -c) $(stat -c "%s %a" large) $(cat link)'
  t.equal(await runInImage(engine, 'app', script), 'd d.txt large link many v d/ignored/kept d/ä 300 6000000 4750 a')
  await build('FROM base:1\nCOPY . /in', { context: contextWith('a') })
  await build('FROM base:1\nCOPY . /in', { context: contextWith('b') })
  t.equal(await runInImage(engine, 'app', 'cat /in/v'), 'b')
})

t.test('a file whose name is not UTF-8 is copied', async (t) => {
  const context = lab.dir()
  writeFileSync(Buffer.from(`${context}/caf\xe9`, 'latin1'), 'found')
  await build('FROM base:1\nCOPY . /in', { context })
  t.equal(await runInImage(engine, 'app', 'cat /in/caf$(printf "\\351")'), 'found')
})

t.test('what only the classic builder can do still builds, and a failed command runs once', async (t) => {
  await build('FROM base:1\nARG TARGETARCH\nRUN echo "10.0.0.1 db" >>/etc/hosts && echo $TARGETARCH >/arch')
  t.equal(await runInImage(engine, 'app', 'cat /arch'), Arch)
  await t.rejects(build('FROM base:1\nRUN exit 7'), /exit code: 7/)
  t.notMatch(lines.join('\n'), 'classic')
})

t.test('stages of earlier builds do not pile up, with either builder', async (t) => {
  await docker.createNetwork({ Name: 'own' })
  const text = 'FROM base:1 AS one\nCOPY v /v\nRUN head -c 7000000 /dev/urandom >/big\nFROM base:1\nCOPY --from=one /v /v'
  const large = (all: readonly { readonly Description: string }[] | null): number =>
    (all ?? []).filter(({ Description }) => Description.includes('urandom')).length
  for (const version of '123') await build(text, { image: 'kit', context: contextWith(version) })
  // With containerd's image store, so few leftovers are not pruned.
  const retained = (await engine.hasContainerdStore()) ? 3 : 2
  t.ok(await eventually('the superseded stage is gone', async () => large((await docker.df()).BuildCache) === retained))
  const { Id } = await docker.getImage('kit').inspect()
  await build(text, { image: 'kit', context: contextWith('3') })
  t.equal((await docker.getImage('kit').inspect()).Id, Id, 'the last build is still cached')
  for (const version of '12') await build(text, { image: 'classic', context: contextWith(version), network: 'own' })
  const stages = async () => (await engine.images({ dangling: ['true'] })).filter(({ Size }) => Size >= 7e6)
  t.ok(await eventually('one stage is left', async () => (await stages()).length === 1))
})

t.test('a build on a private base image works, and works again while its registry is down', async (t) => {
  const [base, mounted, image] = ['base', 'mounted', 'app'].map((name) => `${registry.address}/${name}:1`) as [
    string,
    string,
    string,
  ]
  for (const name of [base, mounted]) {
    await engine.importBusybox(name, { files: { '/from': name } })
    await publish(engine, name, login)
  }
  // Only BuildKit can expand this name, so it queries the registry itself, with the credentials from the build session.
  await build(`ARG A=1\nFROM ${base}\nFROM ${registry.address}/\${A:+mounted}:1\nRUN --mount=type=tmpfs,target=/t true`)
  t.equal(await runInImage(engine, 'app', 'cat /from'), mounted)
  const text = `FROM ${base}\nCOPY --chmod=644 v /v`
  const pushed = await build(text, { image, context: contextWith('1') })
  await registry.stop()
  t.equal((await build(text, { image, context: contextWith('1') })).image, pushed.image, 'an unchanged image needs no push')
  await t.rejects(build(text, { image, context: contextWith('2') }), /the push failed.*cannot be reached/)
  await t.rejects(build(text, { context: contextWith('3'), pull: true }), /was not pulled.*cannot be reached/)
  await build(text, { context: contextWith('3') })
  t.equal(await runInImage(engine, 'app', 'cat /from /v'), `${base}3`)
})

t.test('a stack that is given as text is built from the files that come with it', async (t) => {
  const text =
    'services: {web: {build: web, x-skein-driver: docker, network_mode: none, command: sleep 600, stop_grace_period: 0s}}'
  const files = { 'web/Dockerfile': 'FROM base:1\nCOPY . /in', 'web/d/ä.sh': '#!/bin/sh\necho enclosed', other: '' }
  const { converged } = await peer.stacks.deploy({ name: 'text', text, files })
  t.ok(converged)
  t.equal(await runInImage(engine, 'text_web', 'echo $(ls -A /in) $(/in/d/ä.sh)'), 'Dockerfile d enclosed')
  await peer.stacks.remove('text')
})

t.test('each deploy runs the image of its own build, and a superseded deploy does not move the tag', async (t) => {
  const text = 'services: { web: { image: shared, build: { context: ., network: host }, deploy: { replicas: 0 } } }'
  const deploy = (name: string, mark: string, o?: DeployOptions) =>
    peer.stacks.deploy({ name, text, files: { Dockerfile: `FROM scratch\nCOPY v /v\nLABEL mark=${mark}`, v: '' } }, o)
  // The `mark` label of the image to which the stack's service is pinned. It tells which build made the image.
  const markOf = async (stack: string) => {
    const { name = '', stored = '' } = (await peer.services.get(`${stack}_web`)).spec.task.localImage ?? {}
    return (await docker.getImage(engineNameOf({}, { name, stored })).inspect()).Config.Labels.mark
  }
  const stacks = ['one', 'two', 'three']
  await Promise.all(stacks.map((name) => deploy(name, name)))
  t.strictSame(await Promise.all(stacks.map(markOf)), stacks)
  // A newer deploy runs to its end while the older one waits for confirmation.
  await t.rejects(
    deploy('one', 'older', { confirm: () => deploy('one', 'newer').then(() => true) }),
    /has changed since the plan .* nothing was changed/,
  )
  await deploy('one', '', { build: false })
  t.equal(await markOf('one'), 'newer')
  // A build's result has a temporary `building-` tag until it gets its name.
  t.notMatch((await docker.listImages()).flatMap(({ RepoTags }) => RepoTags).join(), 'building-')
})

t.test('the name that the history shows for a built image deploys that image, in its own namespace only', async (t) => {
  const stackOf = (name: string, image: string) => ({
    name,
    text: `services: { web: { ${image}, network_mode: none, command: sleep 600, stop_grace_period: 0s } }`,
  })
  const stage = (mark: string) =>
    peer.stacks.deploy({
      ...stackOf('staging', 'build: ., x-skein-driver: docker'),
      files: { Dockerfile: 'FROM base:1\nCOPY v /v', v: mark },
    })
  const shownBy = async (stack: string) => (await peer.stacks.history(stack)).items[0]?.services[0]?.image ?? ''
  await stage('tested')
  const image = await shownBy('staging')
  await stage('untested')
  const production = stackOf('production', `image: '${image}'`)
  await peer.stacks.deploy(production)
  t.equal(await shownBy('production'), image)
  const unknown = image.replace(/sha256:.*/, `sha256:${'0'.repeat(64)}`)
  await t.rejects(peer.stacks.deploy(stackOf('typo', `image: '${unknown}'`)), { message: /the cluster has no image/ })
  await peer.stacks.remove('staging')
  t.match(await peer.stacks.plan(production), { hasChanges: false })
  const { name = '', stored = '' } = (await peer.services.get('production_web')).spec.task.localImage ?? {}
  t.equal(await runInImage(engine, engineNameOf({}, { name, stored }), 'cat /v'), 'tested')

  await peer.namespaces.create({ name: 'other', allow: ['all'] })
  const { stacks, services } = peer.namespace('other')
  await stacks.deploy(production, { wait: false })
  t.notOk((await services.get('production_web')).spec.task.localImage, 'there, it is the name of an image in a registry')
  await Promise.all([stacks.remove('production'), peer.stacks.remove('production')])
})
