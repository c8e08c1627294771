// Runs in the browser, and binds the text area to a Yjs document.
import { simpleDiffStringWithCursor } from 'lib0/diff'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

const [area, status] = [document.querySelector('textarea'), document.querySelector('output')]
const name = location.pathname.slice(1) || 'welcome'
document.querySelector('h1').textContent = name

const doc = new Y.Doc()
const text = doc.getText()
// Without `disableBc`, tabs of one browser would also exchange edits directly.
const provider = new WebsocketProvider(`${location.origin.replace('http', 'ws')}/documents`, name, doc, { disableBc: true })
provider.on('sync', (isSynced) => {
  if (provider.shouldConnect) status.value = isSynced ? 'Connected' : 'Reconnecting. Keep this tab open to save your edits.'
})
provider.on('connection-close', (event) => {
  if (event?.code !== 1009) return
  provider.shouldConnect = false
  area.readOnly = true
  status.value = 'The document is too large, so your last edit was not saved. Copy your text, and reload.'
})

area.addEventListener('input', () => {
  const { index, remove, insert } = simpleDiffStringWithCursor(text.toString(), area.value, area.selectionStart)
  doc.transact(() => {
    text.delete(index, remove)
    text.insert(index, insert)
  })
})

// The selection stays with its characters when others type before it.
let selection = []
doc.on('beforeTransaction', () => {
  selection = [area.selectionStart, area.selectionEnd].map((at) => Y.createRelativePositionFromTypeIndex(text, at, -1))
})
text.observe((_, { local }) => {
  if (local) return
  area.value = text.toString()
  area.setSelectionRange(...selection.map((at) => Y.createAbsolutePositionFromRelativePosition(at, doc)?.index ?? 0))
})
