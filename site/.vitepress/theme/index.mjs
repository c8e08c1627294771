import mermaidUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { h, onMounted, ref, watch } from 'vue'
import { miniSearch } from '../../search.ts'
import { notFound } from './not-found.mjs'
import './style.css'

let loading
let drawn = 0

/** Mermaid is large, so only pages with a diagram load it. */
function loadMermaid() {
  loading ??= new Promise((onload, onerror) =>
    document.head.append(Object.assign(document.createElement('script'), { src: mermaidUrl, onload, onerror })),
  )
  return loading.then(() => globalThis.mermaid)
}

const Diagram = {
  props: ['source'],
  setup(props) {
    const [svg, { isDark }] = [ref(''), useData()]
    async function draw() {
      const mermaid = await loadMermaid()
      mermaid.initialize({ startOnLoad: false, htmlLabels: false, theme: isDark.value ? 'dark' : 'neutral' })
      svg.value = (await mermaid.render(`diagram-${drawn++}`, props.source)).svg
    }
    onMounted(draw)
    watch(isDark, draw)
    return () => h('figure', { class: 'diagram', innerHTML: svg.value })
  },
}

function enhanceApp({ app, siteData }) {
  app.component('Diagram', Diagram)
  // VitePress sends the functions of its configuration to the browser as text, without the words and helpers that they use.
  const search = { provider: 'local', options: { miniSearch } }
  siteData.value = { ...siteData.value, themeConfig: { ...siteData.value.themeConfig, search } }
}

// biome-ignore lint/style/noDefaultExport: VitePress requires it
export default { extends: DefaultTheme, Layout: () => h(DefaultTheme.Layout, null, { 'not-found': notFound }), enhanceApp }
