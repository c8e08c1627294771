/**
 * The table on the Raft lab's page that shows each server's log, with every entry's term and whether it is on disk, committed or
 * in a snapshot.
 */
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { LabLink } from '../link.js'
import type { LabServer } from '../server.js'
import type { PlayerProps } from './player.js'
import { termColour } from './widgets.js'

/** The least and the most log entries to show, in the normal view and in the presenting mode for lectures. */
const columns = { working: [8, 40], presenting: [4, 5] } as const

export function Logs({ player }: PlayerProps) {
  const { cluster, link } = player.timeline
  const [columnsMin, columnsMax] = columns[link.isPresenting ? 'presenting' : 'working']
  const servers = [...cluster.servers.values()]
  const last = Math.max(columnsMin, ...servers.map(({ node }) => node.lastIndex()))
  const indexes = Array.from({ length: last }, (_, at) => at + 1).slice(-columnsMax)
  const scroller = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => scroller.current?.scrollTo(last > columnsMin ? scroller.current.scrollWidth : 0, 0), [last])
  return (
    <section class={servers.length <= 5 ? 'panel logs tall' : 'panel logs'} style={{ '--rows': servers.length }}>
      <h2>Logs</h2>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll the logs */}
      <div class="scroll" tabIndex={0} ref={scroller}>
        <table>
          <thead>
            <tr>
              <td />
              {indexes.map((index) => (
                <th key={index} scope="col">
                  {index}
                </th>
              ))}
              <th scope="col" class="progress" title="The leader's matchIndex and nextIndex for this server">
                match/next
              </th>
            </tr>
          </thead>
          <tbody>
            {servers.map((server) => {
              const progress = cluster.leader?.node.raft.tracker.get(server.id)
              return (
                <tr key={server.id} class={server.power}>
                  <th scope="row">S{server.id}</th>
                  {cellsOf(server, indexes, link)}
                  <td class="muted progress">{progress && `${progress.match}/${progress.next}`}</td>
                </tr>
              )
            })}
          </tbody>
        </table>
      </div>
      <p class="muted hint">
        {link.isPresenting
          ? 'Filled: committed. Dashed: not on disk yet.'
          : 'Colour and small number: term. Filled, up to the line: committed. Dashed: not on disk yet.'}
      </p>
    </section>
  )
}

function cellsOf(server: LabServer, indexes: readonly number[], { isPresenting: isShort }: LabLink) {
  const { log, commit } = server.view()
  const compacted = server.node.raft.log.firstIndex() - 1
  const firstUnwritten = log.length - server.node.raft.log.unstable.length + 1
  return indexes
    .filter((index) => index >= compacted)
    .map((index) => {
      const cell = log[index - 1]
      if (cell === undefined)
        return (
          <td key={index}>
            <div key="empty" class="entry" />
          </td>
        )
      const state =
        index === compacted ? 'snapshot' : index >= firstUnwritten ? 'unwritten' : index <= commit ? 'committed' : 'stored'
      return (
        <td
          key={index}
          class={index === commit ? 'commit-line' : ''}
          colSpan={state === 'snapshot' ? index - indexes[0]! + 1 : 1}
        >
          <div class={`entry ${state}`} style={termColour(cell.term)} title={`term ${cell.term}, ${state}`}>
            {state === 'snapshot' ? state : isShort ? shortened(cell.text) : cell.text} <sub>{cell.term}</sub>
          </div>
        </td>
      )
    })
}

/** A change of members needs a shorter word and smaller type to fit its cell. */
function shortened(text: string) {
  return text.includes(' ') ? <span class="members">{text.replace('learner', 'add').replace('remove', 'drop')}</span> : text
}
