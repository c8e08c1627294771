import mermaidUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme'
import { h, onMounted, ref, watch } from 'vue'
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

// biome-ignore lint/style/noDefaultExport: VitePress requires it
export default { extends: DefaultTheme, enhanceApp: ({ app }) => app.component('Diagram', Diagram) }
