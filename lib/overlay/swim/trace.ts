/** Formats the failure detector's debug output (`DEBUG=skein:swim`). Only probes and changes of a member's state produce a line. */
import type { Accusation, FailureEvidence } from './member.js'
import type { SwimEffect, SwimEvent, SwimLane, SwimMessage, SwimPacket } from './messages.js'

const decisions: Readonly<Record<SwimEvent['type'], string | undefined>> = {
  joined: 'has joined',
  alive: 'is alive again',
  suspect: 'is suspect',
  degraded: 'is suspect, although its host is reachable',
  failed: 'is dead',
  left: 'has left',
  updated: undefined,
}

const observations: Readonly<Record<FailureEvidence, string>> = {
  silent: 'got no response',
  accepting: 'connected but got no response',
  refused: 'was refused a connection',
}

export function traceOfEffect(effect: SwimEffect): string | undefined {
  if (effect.type === 'send') return probeLine(effect.packet.message, `to ${effect.packet.to}`, effect.lane)
  if (effect.type === 'triage') return `dials ${effect.peer} at ${effect.address} to see whether it runs`
  return effect.type === 'event' ? decisionLine(effect.event) : undefined
}

export function traceOfReceived({ message, from }: SwimPacket, lane: SwimLane): string | undefined {
  return probeLine(message, `from ${from}`, lane)
}

function probeLine(message: SwimMessage, direction: string, lane: SwimLane): string | undefined {
  if (!('seq' in message)) return undefined
  const target = message.type === 'ping-req' ? ` for ${message.target}` : ''
  return `${message.type} ${message.seq}${target} ${direction} (${lane})`
}

function decisionLine({ type, member: { id, incarnation, accusations } }: SwimEvent): string | undefined {
  const decision = decisions[type]
  if (decision === undefined) return undefined
  const evidence = accusations.length === 0 ? '' : `: ${accusations.map(accusationText).join(', ')}`
  return `${id} ${decision} (incarnation ${incarnation})${evidence}`
}

function accusationText({ by, saw }: Accusation): string {
  return `${by} ${observations[saw]}`
}
