/**
 * Runs the manual's recipes as they are printed, each in a new project with what its own install command gives today. The files
 * of test/data/toolchains/recipes supply what a recipe leaves to the app, and check the outcome.
 */
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { releaseVersion } from '../../../lib/base/version.js'
import { freshDir } from '../../support/cluster.js'
import { blocks, documents, page, read, root } from '../../support/documents.js'
import { run, runDocCommands, slow } from './support.js'

const used = new Set<string>()
const pages = documents.filter((path) => /^(README|docs\/(start|guides|concepts))/.test(path)).map(read)
const importsPackage = (code: string) => /from '(?!node:|skein|\.)/.test(code)

function blockOf(guide: string, text: string): string {
  const code = ['js', 'ts'].flatMap((language) => blocks(page(`guides/${guide}`), language)).find((each) => each.includes(text))
  if (code === undefined) throw new Error(`${guide}.md has no block with ${text}`)
  used.add(code)
  return code
}

/** The last install command before a block. */
function commandOf(guide: string, text: string): string {
  const [before = ''] = page(`guides/${guide}`).split(blockOf(guide, text))
  return blocks(before, 'sh').findLast((code) => code.startsWith('npm install')) ?? ''
}

/**
 * Replaces each line `// recipe GUIDE: WORDS` of the file with that block, and installs what the last one needs.
 * @param scaffold The packages that a framework's own generator would have installed.
 */
async function install(t: Test, file: string, scaffold = ''): Promise<string> {
  let command = ''
  const code = read(`test/data/toolchains/recipes/${file}`).replace(
    /^\/\/ recipe (.+?): (.+)$/gm,
    (_, guide: string, text: string) => {
      command = commandOf(guide, text)
      return blockOf(guide, text)
    },
  )
  return await createProject(t, file, code, command, scaffold)
}

async function createProject(t: Test, file: string, code: string, command: string, scaffold = ''): Promise<string> {
  const dir = freshDir(t)
  writeFileSync(join(dir, file), code)
  writeFileSync(join(dir, 'package.json'), '{ "private": true, "type": "module" }')
  await runDocCommands(dir, `npm install ./skein-${releaseVersion}.tgz ${scaffold}\n${command}`)
  return dir
}

const nest = '@nestjs/common @nestjs/core @nestjs/platform-express reflect-metadata rxjs'
const recipes: readonly { file: string; scaffold?: string; prints: string | RegExp }[] = [
  { file: 'express-session.mjs', prints: '1 2\n' },
  { file: 'fastify-session.mjs', prints: '1 2\n' },
  { file: 'rate-limit.mjs', prints: '200,200,200,200,200,429\n' },
  { file: 'fastify-rate-limit.mjs', prints: '200,200,200,200,200,429\n' },
  { file: 'socket-io.mjs', scaffold: 'socket.io-client', prints: "[] { item: 'tea' }\n" },
  {
    file: 'cache-manager.mjs',
    prints: "{ value: 5, currency: 'EUR' }\nreloaded token\nloaded without a leader, delete rejected\n",
  },
  { file: 'nest-cache.mjs', scaffold: nest, prints: 'true page\n' },
  { file: 'progress.mjs', prints: /^50 %\n(100 %\n)?100 resized to 360,resized to 720\n$/ },
  { file: 'node-cron.mjs', prints: 'backup,soon true\n' },
]

t.setTimeout(2 * slow.timeout)
for (const { file, scaffold, prints } of recipes)
  t.test(file, slow, async (t) => void t.match(await run(await install(t, file, scaffold), [process.execPath, file]), prints))

t.test('the tracing example prints what its README shows', slow, async (t) => {
  const readme = read('examples/tracing/README.md')
  const dir = await createProject(t, 'main.mjs', read('examples/tracing/main.mjs'), blocks(readme, 'sh')[0]!)
  t.equal(await run(dir, [process.execPath, 'main.mjs']), blocks(readme, 'text')[0])
})

t.test('the TypeScript blocks compile, and the NestJS app runs', slow, async (t) => {
  const dir = await install(t, 'nest.ts', `${nest} typescript @types/node socket.io-client`)
  cpSync(join(root, 'test/data/toolchains/nest/src/database.module.ts'), join(dir, 'database.module.ts'))
  const snippets = pages.flatMap((text) => blocks(text, 'ts')).filter((code) => !importsPackage(code))
  for (const code of snippets) used.add(code)
  const files = {
    'globals.d.ts': "declare global { const peer: import('skein').Peer, cluster: import('skein').Cluster }\nexport {}\n",
    'skein.module.ts': blockOf('frameworks', 'class SkeinModule'),
    'invoice-worker.module.ts': blockOf('frameworks', 'class InvoiceWorkerModule'),
    ...Object.fromEntries(snippets.map((code, at) => [`snippet-${at}.ts`, code])),
  }
  for (const [name, code] of Object.entries(files)) writeFileSync(join(dir, name), code)
  const flags =
    '--strict --skipLibCheck --experimentalDecorators --emitDecoratorMetadata --types node --target es2023 --module nodenext'
  t.equal(await run(dir, ['node_modules/.bin/tsc', ...flags.split(' '), 'nest.ts', ...Object.keys(files)]), '')
  t.equal(await run(dir, [process.execPath, 'nest.js'], { NODE_ENV: 'test' }), 'tea billed 7,closed\n')
})

t.test('no TypeScript block, and no block that imports another package, is left out', async (t) => {
  used.add(read('examples/nest-app/src/main.ts')) // nest-app.release.test.ts runs it
  blockOf('testing', "from 'vitest'") // vitest.release.test.ts runs it
  const all = pages.flatMap((text) => [...blocks(text, 'ts'), ...blocks(text, 'js').filter(importsPackage)])
  t.strictSame(
    all.filter((code) => !used.has(code)),
    [],
  )
})
