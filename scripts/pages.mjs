// Bundles each lib/web/NAME/page/ (index.html, main.tsx and the styles that it imports) into one file, dist/npm/NAME.html.
// Run alone, `node scripts/pages.mjs` rebuilds only the pages.
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { build } from 'esbuild'

export async function bundlePages(root) {
  const web = join(root, 'lib', 'web')
  const out = join(root, 'dist', 'npm')
  mkdirSync(out, { recursive: true })
  for (const name of readdirSync(web)) {
    const folder = join(web, name, 'page')
    if (existsSync(join(folder, 'index.html'))) writeFileSync(join(out, `${name}.html`), await pageOf(root, folder))
  }
}

async function pageOf(root, folder) {
  const { outputFiles } = await build({
    entryPoints: [join(folder, 'main.tsx')],
    tsconfig: join(root, 'tsconfig.pages.json'),
    outdir: folder,
    write: false,
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2022',
    charset: 'utf8',
    logLevel: 'warning',
  })
  const [script, style] = ['.js', '.css'].map((end) => outputFiles.find(({ path }) => path.endsWith(end)).text)
  const policy = `default-src 'none'; script-src ${hashOf(script)}; style-src ${hashOf(style)}; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'`
  const head = [
    `<meta http-equiv="Content-Security-Policy" content="${policy}">`,
    '<link rel="icon" href="data:,">',
    `<style>${style}</style>`,
    `<script type="module">${script}</script>`,
    `<!-- This page includes Preact.\n${readFileSync(join(root, 'node_modules', 'preact', 'LICENSE'), 'utf8')}-->`,
    '</head>',
  ]
  return readFileSync(join(folder, 'index.html'), 'utf8').replace('</head>', () => head.join('\n'))
}

function hashOf(text) {
  return `'sha256-${createHash('sha256').update(text).digest('base64')}'`
}

if (process.argv[1] === import.meta.filename) await bundlePages(dirname(import.meta.dirname))
