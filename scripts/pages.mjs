// Bundles each NAME/page/ (index.html, main.tsx and the styles that it imports) into one file, dist/npm/NAME.html.gz.
// A script in its folder lazy/ becomes dist/npm/NAME/SCRIPT.js.gz, which the page loads only when it needs it.
// Node never runs these files, so they are stored compressed, which makes an installation 470 kB smaller.
// Run alone, `node scripts/pages.mjs` rebuilds only the pages.
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'

const pages = { dashboard: 'lib/features/web/dashboard/page', 'raft-lab': 'lib/lab/raft-lab/page' }

export async function bundlePages(root) {
  const out = join(root, 'dist', 'npm')
  mkdirSync(out, { recursive: true })
  for (const [name, path] of Object.entries(pages)) {
    const folder = join(root, path)
    const lazy = existsSync(join(folder, 'lazy')) ? readdirSync(join(folder, 'lazy')) : []
    writeCompressed(join(out, `${name}.html`), await pageOf(root, folder, lazy.length > 0))
    for (const file of lazy) {
      mkdirSync(join(out, name), { recursive: true })
      writeCompressed(join(out, name, file.replace(/\.ts$/, '.js')), await lazyScriptOf(root, join(folder, 'lazy', file)))
    }
  }
}

function writeCompressed(path, text) {
  writeFileSync(`${path}.gz`, gzipSync(text, { level: 9 }))
}

function common(root) {
  const tsconfig = join(root, 'tsconfig.pages.json')
  return {
    tsconfig,
    write: false,
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    charset: 'utf8',
    logLevel: 'warning',
  }
}

/** Begins with the licence of each package in it. Its styles are imported as text. */
async function lazyScriptOf(root, file) {
  const options = { entryPoints: [file], loader: { '.css': 'text' }, legalComments: 'none', metafile: true }
  const { outputFiles, metafile } = await build({ ...common(root), ...options })
  const packages = new Set(
    Object.keys(metafile.inputs).flatMap((path) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []),
  )
  const notices = [...packages].map((name) => `/* This file includes ${name}.\n${licenceOf(root, name)}*/\n`)
  return notices.join('') + outputFiles[0].text
}

function licenceOf(root, name) {
  return readFileSync(join(root, 'node_modules', name, 'LICENSE'), 'utf8')
}

const lazyImports = {
  name: 'lazy imports',
  setup({ onResolve }) {
    onResolve({ filter: /^\.\/lazy\// }, ({ path }) => ({ path: path.replace('lazy/', ''), external: true }))
  },
}

async function pageOf(root, folder, hasLazy) {
  const { outputFiles } = await build({
    ...common(root),
    entryPoints: [join(folder, 'main.tsx')],
    outdir: folder,
    plugins: [lazyImports],
  })
  const [script, style] = ['.js', '.css'].map((end) => outputFiles.find(({ path }) => path.endsWith(end)).text)
  // xterm.js writes style elements of its own. A style can load nothing, because every other source is closed.
  const sources = hasLazy
    ? `script-src ${hashOf(script)} 'self'; style-src 'unsafe-inline'`
    : `script-src ${hashOf(script)}; style-src ${hashOf(style)}`
  const policy = `default-src 'none'; ${sources}; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'`
  const head = [
    `<meta http-equiv="Content-Security-Policy" content="${policy}">`,
    '<link rel="icon" href="data:,">',
    `<style>${style}</style>`,
    `<script type="module">${script}</script>`,
    `<!-- This page includes Preact.\n${licenceOf(root, 'preact')}-->`,
    '</head>',
  ]
  return readFileSync(join(folder, 'index.html'), 'utf8').replace('</head>', () => head.join('\n'))
}

function hashOf(text) {
  return `'sha256-${createHash('sha256').update(text).digest('base64')}'`
}

if (process.argv[1] === import.meta.filename) await bundlePages(dirname(import.meta.dirname))
