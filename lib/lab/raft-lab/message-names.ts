/** The names of Raft's messages in the lab, as in the Raft paper, and the signs on their discs. */
import type { Message, MessageType } from '../../raft/core/index.js'

export const messageNames: Partial<Record<MessageType, readonly [sign: string, name: string]>> = {
  MsgVote: ['V', 'RequestVote'],
  MsgVoteResp: ['✓', 'Vote reply'],
  MsgPreVote: ['?', 'PreVote'],
  MsgPreVoteResp: ['✓', 'PreVote reply'],
  MsgApp: ['A', 'AppendEntries'],
  MsgAppResp: ['✓', 'Append reply'],
  MsgHeartbeat: ['', 'Heartbeat'],
  MsgHeartbeatResp: ['', 'Heartbeat reply'],
  MsgSnap: ['S', 'InstallSnapshot'],
  MsgTimeoutNow: ['T', 'TimeoutNow'],
  MsgProp: ['W', 'Forwarded write'],
  MsgReadIndex: ['R', 'Forwarded read'],
  MsgReadIndexResp: ['✓', 'Read reply'],
}

export function signOf(message: Message): string {
  return message.reject ? '✕' : (messageNames[message.type]?.[0] ?? '')
}

export function titleOf({ type, from, to }: Message): string {
  return `${messageNames[type]?.[1] ?? type} S${from} → S${to}`
}
