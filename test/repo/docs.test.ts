/** Checks the code and the links in the documents. */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Command } from 'commander'
import t from 'tap'
import ts from 'typescript'
import { splitWords } from '../../lib/base/text/split-words.js'
import { parseStack } from '../../lib/features/stacks/compose/stack.js'
import { buildProgram } from '../../lib/frontends/cli/program.js'
import { fakeDeps, run } from '../support/cli/fake-deps.js'
import { blocks, documents, handWrittenPages, page, read, root } from '../support/documents.js'

/** Runs a block of a page inside the package, so that it resolves by its own name, as it does for a user. */
function runBlock(t: { teardown(action: () => void): void }, name: string, code: string) {
  const dir = `${root}/dist/docs-${name}`
  mkdirSync(dir, { recursive: true })
  t.teardown(() => rmSync(dir, { recursive: true, force: true }))
  writeFileSync(`${dir}/block.mjs`, code)
  return spawnSync(process.execPath, [`${dir}/block.mjs`], { encoding: 'utf8', timeout: 50_000 })
}

t.test('the code of state-machines.md prints what its comments say', { timeout: 60_000 }, async (t) => {
  const [code] = blocks(page('guides/state-machines'), 'js')
  const { status, stdout, stderr } = runBlock(t, 'state-machines', code as string)
  t.equal(status, 0, stderr)
  t.equal(stdout, 'true\n10\n990\n')
})

t.test('the code of deploy-from-code.md prints what the page shows', { timeout: 60_000 }, async (t) => {
  const guide = page('guides/deploy-from-code')
  const { status, stdout, stderr } = runBlock(t, 'deploy-from-code', blocks(guide, 'js')[0] as string)
  t.equal(status, 0, stderr)
  t.equal(stdout, blocks(guide, 'text')[0])
})

t.test('the OpenTelemetry example prints what its README shows', { timeout: 60_000 }, async (t) => {
  const { status, stdout, stderr } = runBlock(t, 'tracing', read('examples/tracing/main.mjs'))
  t.equal(status, 0, stderr)
  t.equal(stdout, blocks(read('examples/tracing/README.md'), 'text')[0])
})

t.test('frameworks.md prints the files of its examples as they are', async (t) => {
  const guide = page('guides/frameworks')
  for (const code of blocks(guide, 'js')) t.equal(code, read(`examples/next-app/${/^\/\/ (\S+)/.exec(code)?.[1]}`))
  const files = ['skein.module', 'main', 'invoice-worker.module'].map((name) => read(`examples/nest-app/src/${name}.ts`))
  t.strictSame(blocks(guide, 'ts').slice(0, 3), files)
})

t.test('every JavaScript block parses', async (t) => {
  for (const path of documents) {
    for (const input of blocks(read(path), 'js')) {
      const { status, stderr } = spawnSync(process.execPath, ['--check', '--input-type=module'], { input, encoding: 'utf8' })
      t.equal(status, 0, `${path} ${stderr}`)
    }
  }
})

/** What a block may use without declaring it. test/repo/toolchains/recipes.release.test.ts also compiles the blocks with the real frameworks. */
const ambientTypes = `declare const peer: import('skein').Peer, cluster: import('skein').Cluster
declare const app: { get<T>(token: symbol): T; useWebSocketAdapter(adapter: object): void }
declare module '*/skein.module.js' { const PEER: symbol }
declare module '*/database.module.js' { class Database { bill(invoice: number): Promise<void>; remind(): Promise<void> }; class DatabaseModule {} }
declare module '*/app.module.js' { class AppModule {} }
declare module '@nestjs/core' {
  const NestFactory: { create(module: object): Promise<typeof app & Record<'close' | 'listen' | 'use', Function>> }
}
declare module '@nestjs/common' {
  const Global: Function, Inject: Function, Module: Function
  interface OnApplicationBootstrap {}
  interface OnApplicationShutdown {}
  interface OnModuleDestroy {}
}
declare module '@nestjs/platform-socket.io' {
  class IoAdapter { constructor(app: object); createIOServer(port: number, options?: object): unknown }
}`

t.test('every TypeScript block of the manual type-checks', { timeout: 120_000 }, async (t) => {
  const { openProgram } = await import(new URL('../../../scripts/reference/program.mjs', import.meta.url).href)
  const samples = handWrittenPages().flatMap((path) =>
    blocks(read(path), 'ts').map((code, at) => [join(root, `${path}.${at}.mts`), code] as const),
  )
  const broken = join(root, 'broken.mts')
  const texts = new Map(samples)
  texts.set(join(root, 'ambient.d.ts'), ambientTypes)
  texts.set(broken, "import type { Missing } from 'skein/queue'")
  const program: ts.Program = openProgram(texts, undefined, { experimentalDecorators: true })
  const errorsOf = (path: string) =>
    ts
      .getPreEmitDiagnostics(program, program.getSourceFile(path))
      .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))
  t.not(samples.length, 0)
  for (const [path] of samples) t.strictSame(errorsOf(path), [], path)
  t.match(errorsOf(broken), [/no exported member 'Missing'/], 'a wrong import is noticed')
})

t.test('every skein command in a shell block exists, and so do its long flags', async (t) => {
  const program = await buildProgram(fakeDeps(), () => undefined)
  const flagsOf = (command: Command) => command.options.map(({ long }) => long)
  let count = 0
  for (const path of documents) {
    const code = [...blocks(read(path), 'console'), ...blocks(read(path), 'sh')].join('\n')
    for (const [, line] of code.matchAll(/^(?:\$ )?skein ([a-z].*?)(?: (?:#|--|\||&&) .*)?$/gm)) {
      const words = (line as string).split(/\s+/)
      const flags = ['--help', ...flagsOf(program)]
      let command = program
      for (const word of words) {
        const child = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word))
        if (child === undefined) break
        command = child
        flags.push(...flagsOf(child))
      }
      t.ok(command.commands.length === 0 || command.name() === 'lab', `${path}: skein ${line}`)
      const unknown = words.filter((word) => word.startsWith('--') && !flags.includes(word.split('=')[0]))
      t.strictSame(unknown, [], `${path}: flags of skein ${line}`)
      count += 1
    }
  }
  t.ok(count >= 30)
})

t.test('the commands of secrets-and-configs.md create what the page describes', async (t) => {
  const lines = blocks(page('guides/secrets-and-configs'), 'console')
    .join('\n')
    .matchAll(/^\$ skein ((?:secret|config|service) .*?)(?:\s+#.*)?$/gm)
  const deps = fakeDeps({ cwd: t.testdir({ 'password.txt': 'hunter2', 'nginx.conf': 'events {}' }) })
  for (const [, line] of lines) {
    const split = splitWords(line as string)
    t.equal(await run(deps, '', ...(split.ok ? split.words : [])), 0, `${line}\n${deps.err()}`)
  }
  t.match(deps.state.secrets, [{ name: 'db-password-1' }])
  t.match(deps.state.configs, [{ name: 'nginx-1', data: Buffer.from('events {}') }])
  t.match(
    deps.state.services.map(({ spec }) => spec.task),
    [
      { secrets: [{ secret: 'db-password-1', target: 'db-password' }] },
      { configs: [{ config: 'nginx-1', target: 'etc/nginx/nginx.conf' }] },
    ],
  )
  t.match(deps.out(), /"data": "events \{\}"/)
})

t.test('every key in the example of stack-files.md is supported', async (t) => {
  const [first, yaml] = blocks(page('guides/stack-files'), 'yaml')
  t.match(parseStack(first as string, { stack: 'shop', dir: '/stack', env: {} }), {
    services: { length: 2 },
    findings: { problems: { length: 0 } },
  })
  const { services, findings } = parseStack(yaml as string, { stack: 'shop', dir: '/stack', env: {} })
  t.strictSame(findings.problems, [])
  t.strictSame(findings.notHonoured, [])
  t.match(findings.warnings, [{ path: 'services.web.deploy.resources.limits' }])
  t.match(services, [{ name: 'shop_web', mode: { replicas: 3 }, placement: { maxPerNode: 2 }, restart: { attemptsMax: 3 } }])
})

/** The anchors that GitHub generates for the headings of a page. */
function anchorsOf(text: string): string[] {
  const headings = text.toLowerCase().match(/(?<=^#+ ).*/gm) ?? []
  return headings.map((heading) => heading.replace(/[^\w -]/g, '').replaceAll(' ', '-'))
}

/** True if a path from the root exists, and so does the heading that it may name. */
function exists(address: string): boolean {
  const [path = '', anchor] = address.split('#')
  return existsSync(join(root, path)) && (anchor === undefined || anchorsOf(read(path)).includes(anchor))
}

t.test('every link leads to an existing file and heading', async (t) => {
  const examples = readdirSync(join(root, 'examples')).map((name) => `examples/${name}/README.md`)
  for (const from of [...documents, 'examples/README.md', ...examples.filter(exists)]) {
    for (const [link, file, anchor] of read(from).matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]+))?\)/g)) {
      const target = file ? join(dirname(from), file) : from
      t.ok(exists(anchor === undefined ? target : `${target}#${anchor}`), `${from}: ${link}`)
    }
  }
})

t.test('every page that a message, a comment or an example names exists', async (t) => {
  const sources = ['lib', 'examples', 'monitoring', 'docs'].flatMap((dir) =>
    readdirSync(join(root, dir), { recursive: true, encoding: 'utf8' })
      .filter((path) => /\.(tsx?|m?js|ya?ml|json|service)$/.test(path) && !path.includes('node_modules'))
      .map((path) => `${dir}/${path}`),
  )
  const named = sources.flatMap((path) => read(path).match(/\b(?:docs|contributing)\/[\w/.-]+\.md(?:#[\w-]+)?/g) ?? [])
  t.ok(named.length > 50)
  t.strictSame(
    named.filter((address) => !exists(address)),
    [],
  )
})

t.test('the index of the manual lists every page, and every page is in one of its four sections', async (t) => {
  // The overview of the API lists its generated pages.
  const index = page('README') + page('reference/api').replaceAll('](api/', '](reference/api/')
  for (const path of documents.filter((each) => each.startsWith('docs/') && each !== 'docs/README.md')) {
    t.match(path, /^docs\/(start|guides|concepts|reference)\//)
    t.ok(index.includes(`](${path.slice('docs/'.length)})`), `docs/README.md links to ${path}`)
  }
})
