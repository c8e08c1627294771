/**
 * Connects an xterm.js terminal in the browser to a command in a task, over a WebSocket. Binary messages carry input and output,
 * and JSON messages carry resizes and the exit status. It is imported dynamically by the dashboard's terminal page.
 */
import { FitAddon } from '@xterm/addon-fit'
import { Terminal } from '@xterm/xterm'
import styles from '@xterm/xterm/css/xterm.css'
import { editLine } from '../../line-editor.js'
import { type TerminalControl, type TerminalEnd, terminalPieceBytes } from '../../protocol.js'

interface TerminalOptions {
  readonly task: string
  readonly command: readonly string[]
  readonly token: string
  /** False for a process, whose command reads whole lines and echoes nothing. */
  readonly hasTerminal: boolean
  readonly onEnd: (end: TerminalEnd) => void
}

/** A browser cannot slow a WebSocket down. Output beyond this backlog is dropped, so that Ctrl-C still gets through. */
const backlogBytesMax = 4 * 1024 * 1024

document.head.appendChild(document.createElement('style')).textContent = styles

/** Returns a function that closes the terminal. */
export function openTerminal(box: HTMLElement, { task, command, token, hasTerminal, onEnd }: TerminalOptions): () => void {
  const terminal = new Terminal({
    convertEol: !hasTerminal,
    fontSize: 13,
    fontFamily: getComputedStyle(box).getPropertyValue('--mono'),
    theme: { background: '#0f1218' },
    // A task's output must not offer links.
    linkHandler: { activate: () => undefined },
  })
  const fit = new FitAddon()
  terminal.loadAddon(fit)
  terminal.open(box)
  terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(key === 'Tab' && shiftKey))
  fit.fit()
  const sizes = new ResizeObserver(() => fit.fit())
  sizes.observe(box)

  const url = new URL('api/terminal', location.href.replace(/^http/, 'ws'))
  const size = hasTerminal ? Object.entries({ columns: String(terminal.cols), rows: String(terminal.rows) }) : []
  url.search = String(new URLSearchParams([['task', task], ...command.map((word) => ['word', word]), ...size]))
  const socket = new WebSocket(url, ['skein', token])
  socket.binaryType = 'arraybuffer'
  let end: TerminalEnd = { why: 'the connection was lost' }
  let backlogBytes = 0
  socket.onopen = () => terminal.focus()
  socket.onclose = () => onEnd(end)
  socket.onmessage = ({ data }: MessageEvent<string | ArrayBuffer>) => {
    if (typeof data === 'string') end = JSON.parse(data)
    else if (backlogBytes < backlogBytesMax) {
      backlogBytes += data.byteLength
      terminal.write(new Uint8Array(data), () => {
        backlogBytes -= data.byteLength
      })
    }
  }
  const send = (text: string): void => {
    const bytes = new TextEncoder().encode(text)
    for (let at = 0; at < bytes.length && socket.readyState === WebSocket.OPEN; at += terminalPieceBytes)
      socket.send(bytes.subarray(at, at + terminalPieceBytes))
  }
  const control = (message: TerminalControl): void => {
    if (socket.readyState === WebSocket.OPEN) socket.send(JSON.stringify(message))
  }
  let line = ''
  const sendLines = (typed: string): void => {
    const edit = editLine(line, typed)
    line = edit.line
    terminal.write(edit.echo)
    send(edit.input)
    if (!edit.isEnd) return
    control({ isEnd: true })
    typing.dispose()
  }
  const typing = terminal.onData(hasTerminal ? send : sendLines)
  if (hasTerminal) terminal.onResize(({ cols: columns, rows }) => control({ columns, rows }))
  return () => {
    socket.onclose = null
    socket.onmessage = null
    // A browser logs an error if a socket closes before it has opened.
    if (socket.readyState === WebSocket.CONNECTING) socket.onopen = () => socket.close()
    else socket.close()
    sizes.disconnect()
    terminal.dispose()
  }
}
