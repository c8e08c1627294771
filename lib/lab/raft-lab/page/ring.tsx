/**
 * Draws the Raft lab's simulated cluster as SVG: servers on a circle, their connections as lines, and messages in transit as
 * moving discs. Dragging across lines cuts or restores them.
 */
import { useRef, useState } from 'preact/hooks'
import { signOf } from '../message-names.js'
import { type InFlightMessage, progressOf } from '../network.js'
import type { LabServer } from '../server.js'
import { type Circle, spreadDiscs } from '../spread-discs.js'
import { movesOfStroke } from '../strokes.js'
import { distance, onCircle, type Point, pathThrough, pointAlong, segmentsIntersect, sideOfLine } from './geometry.js'
import { flightsOf } from './messages.js'
import type { Player, PlayerProps } from './player.js'
import { termColour } from './widgets.js'

const ringRadius = 165
const serverRadius = 36
const arrowLength = 6
/** A shorter drag counts as a click. */
const dragMin = 10
const hexagon = `${pathThrough(...[0, 1, 2, 3, 4, 5].map((corner) => onCircle(corner / 6, serverRadius)))}Z`

interface Place extends Point {
  readonly id: number
  readonly server: LabServer
}

/** A message on its way. `radius` includes the arrow on its rim. */
interface PlacedDisc extends Circle {
  readonly flight: InFlightMessage
  readonly from: Place
  readonly to: Place
  readonly progress: number
}

/** The picture of the cluster. Everything that a pointer can do here also has a button elsewhere. */
export function Ring({ player }: PlayerProps) {
  const servers = [...player.timeline.cluster.servers.values()]
  const locations = servers.map((server, at) => ({ id: server.id, server, ...onCircle(at / servers.length, ringRadius) }))
  const dragStart = useRef<Point | undefined>(undefined)
  const [stroke, setStroke] = useState<string>()
  const endDrag = () => {
    dragStart.current = undefined
    setStroke(undefined)
  }
  return (
    <svg
      viewBox={player.timeline.link.isPresenting ? presentingBoxOf(player, locations) : '-290 -226 580 452'}
      role="img"
      aria-label={servers.map((server) => `S${server.id}: ${stateOf(server)}`).join(', ')}
      onPointerDown={(event) => {
        if (event.button !== 0) return
        event.currentTarget.setPointerCapture(event.pointerId)
        dragStart.current = pointOf(event)
      }}
      onPointerMove={(event) => setStroke(dragStart.current && pathThrough(dragStart.current, pointOf(event)))}
      onPointerUp={(event) => {
        if (dragStart.current) applyDrag(player, locations, dragStart.current, pointOf(event))
        endDrag()
      }}
      onPointerCancel={endDrag}
    >
      {pairsOf(locations).map(([a, b]) => (
        <Line key={`${a.id}-${b.id}`} player={player} a={a} b={b} />
      ))}
      {locations.map((location) => (
        <ServerMark key={location.id} player={player} place={location} />
      ))}
      {discsOf(player, locations).map((disc) => (
        <Disc key={disc.flight.id} player={player} disc={disc} />
      ))}
      {stroke && <path class="stroke" d={stroke} />}
    </svg>
  )
}

/** A line that is cut one way has an arrow in the direction that still works. */
function Line({ player, a, b }: PlayerProps & { a: Place; b: Place }) {
  const { network } = player.timeline.cluster
  const [isOut, isIn] = [!network.isBlocked(a.id, b.id), !network.isBlocked(b.id, a.id)]
  if (isOut === isIn) return <path class={isOut ? 'line' : 'line cut'} d={pathThrough(a, b)} />
  const [from, to] = isOut ? [a, b] : [b, a]
  const middle = distance(a, b) / 2
  const arrow = pathThrough(
    pointAlong(from, to, middle - 9, 6),
    pointAlong(from, to, middle),
    pointAlong(from, to, middle - 9, -6),
  )
  return <path class="line one-way" d={pathThrough(a, b) + arrow} />
}

function ServerMark({ player, place: { x, y, id, server } }: PlayerProps & { place: Place }) {
  const { role, term, vote, conf } = server.view()
  const { electionElapsed, randomizedElectionTimeout, promotable, tracker } = server.node.raft
  const hasTimer = promotable && role !== 'leader' && server.power !== 'crashed' && !player.timeline.cluster.areTimersHeld
  const remaining = Math.max(0, 1 - electionElapsed / randomizedElectionTimeout)
  const waiting = player.timeline.cluster.client.waitingAt(id).length
  const details = [
    vote !== 0 && `voted S${vote}`,
    server.diskSpeed === 'slow' && (server.writes.length > 0 ? 'writing…' : 'slow disk'),
    server.inbox.length > 0 && `${server.inbox.length} queued`,
    waiting > 0 && `${waiting} waiting`,
  ].filter(Boolean)
  const outward = x < -1 ? -1 : 1
  const labelY = Math.abs(y) > ringRadius * 0.9 ? Math.sign(y) * 26 - 6 : -6
  return (
    <g
      class={`server ${role} ${server.power}`}
      transform={`translate(${x} ${y}) scale(${scaleOf(player)})`}
      style={termColour(term)}
    >
      <circle class={server === player.server ? 'halo selected' : 'halo'} r={serverRadius + 5} />
      {hasTimer && (
        <circle class="timer" r={serverRadius - 1} pathLength={1} stroke-dasharray={`${remaining} 1`} transform="rotate(-90)" />
      )}
      {role === 'leader' ? <path class="body" d={hexagon} /> : <circle class="body" r={serverRadius - 7} />}
      <text class="name" y={-1}>
        S{id}
      </text>
      <text class="term" y={13}>
        term {term}
      </text>
      {role.endsWith('candidate') &&
        conf.voters.map((voter, at) => (
          <circle
            key={voter}
            class="ballot"
            data-vote={tracker.voteOf(voter)}
            r={4}
            cx={(at - (conf.voters.length - 1) / 2) * 11}
            cy={47}
          />
        ))}
      <g transform={`translate(${outward * 45} ${labelY})`} text-anchor={outward < 0 ? 'end' : 'start'}>
        <text class="role">{stateOf(server)}</text>
        {details.map((detail, at) => (
          <text key={detail} class="detail" y={15 + at * 14}>
            {detail}
          </text>
        ))}
      </g>
    </g>
  )
}

function discsOf(player: Player, places: readonly Place[]): PlacedDisc[] {
  const scale = scaleOf(player)
  const discs = flightsOf(player).flatMap((flight) => {
    const [from, to] = [flight.message.from, flight.message.to].map((end) => places.find(({ id }) => id === end))
    if (from === undefined || to === undefined) return []
    const progress = player.motionMs === undefined ? 0.4 : progressOf(flight, player.motionMs)
    const radius = (discRadiusOf(flight) + arrowLength) * scale
    const margin = serverRadius * scale + radius
    const point = pointAlong(from, to, margin + progress * (distance(from, to) - 2 * margin), 6 * scale)
    return [{ ...point, radius, flight, from, to, progress }]
  })
  return spreadDiscs(
    discs,
    places.map(({ x, y }) => ({ x, y, radius: serverRadius * scale })),
  )
}

function Disc({ player, disc: { x, y, flight, from, to, progress } }: PlayerProps & { disc: PlacedDisc }) {
  const { id, message } = flight
  const sign = signOf(message)
  const radius = discRadiusOf(flight)
  const tip = (ahead: number, aside: number) =>
    pointAlong({ x: 0, y: 0 }, { x: to.x - from.x, y: to.y - from.y }, radius + ahead, aside)
  const isDoomed = player.timeline.cluster.network.isBlocked(from.id, to.id)
  return (
    <g
      class={message.type.endsWith('Resp') ? 'disc reply' : 'disc'}
      transform={`translate(${x} ${y}) scale(${scaleOf(player)})`}
      style={termColour(message.term)}
      opacity={isDoomed ? 0.7 * (1 - progress) : 1}
      onPointerDown={(event) => {
        event.stopPropagation()
        player.openMessage(id)
      }}
    >
      <circle class={id === player.messageId ? 'target selected' : 'target'} r={15} />
      <path d={pathThrough(tip(0, 4), tip(arrowLength, 0), tip(0, -4))} />
      <circle r={radius} />
      <text y={4}>{sign}</text>
    </g>
  )
}

function discRadiusOf({ message }: InFlightMessage): number {
  return signOf(message) === '' ? 5 : 9
}

function applyDrag(player: Player, locations: readonly Place[], start: Point, end: Point): void {
  const { network } = player.timeline.cluster
  const [from, to] = [start, end].map((point) => locations.find((location) => distance(location, point) <= serverRadius)?.id)
  if (from !== undefined && to !== undefined && from !== to)
    player.perform(network.isBlocked(from, to) ? 'mend' : 'block', from, to)
  else if (from !== undefined) player.selectServer(from)
  else if (distance(start, end) >= dragMin) {
    const crossed = pairsOf(locations).flatMap(([a, b]) => (segmentsIntersect(a, b, start, end) ? [[a.id, b.id] as const] : []))
    const group = locations.filter((location) => sideOfLine(start, end, location) > 0).map(({ id }) => id)
    const others = locations.map(({ id }) => id).filter((id) => !group.includes(id))
    player.performAll(movesOfStroke({ crossed, sides: [group, others] }, network, (verb) => player.allows(verb)))
  }
}

/** Leaves room for the ballots below the lowest server, and for the word "pre-candidate" at the sides. */
function presentingBoxOf({ timeline }: Player, locations: readonly Place[]): string {
  const width = timeline.link.preVote && locations.length > 3 ? 780 : 690
  return `${-width / 2} -236 ${width} ${236 + Math.max(...locations.map(({ y }) => y)) + 78}`
}

function scaleOf({ timeline }: Player): number {
  if (!timeline.link.isPresenting) return 1
  return timeline.cluster.servers.size > 5 ? 1.2 : 1.45
}

function pairsOf(locations: readonly Place[]): (readonly [Place, Place])[] {
  return locations.flatMap((a, at) => locations.slice(at + 1).map((b) => [a, b] as const))
}

function stateOf(server: LabServer): string {
  return server.power === 'up' ? server.view().role : server.power
}

function pointOf(event: PointerEvent): Point {
  return new DOMPoint(event.clientX, event.clientY).matrixTransform(
    (event.currentTarget as SVGSVGElement).getScreenCTM()!.inverse(),
  )
}
