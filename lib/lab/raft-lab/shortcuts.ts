/** The keys of the Raft lab's page. They mean the same whichever control has the focus, and Enter operates that control. */

export type Shortcut =
  | 'toggle'
  | 'stepBack'
  | 'stepForward'
  | 'propose'
  | 'crashLeader'
  | 'heal'
  | 'fork'
  | 'contrast'
  | 'present'
  | 'closeMessage'
  | 'next'
  | 'back'

export type KeyPress = { readonly key: string } & Partial<Record<'shiftKey' | 'ctrlKey' | 'metaKey' | 'altKey', boolean>>

const working: Readonly<Record<string, Shortcut>> = {
  ' ': 'toggle',
  arrowleft: 'stepBack',
  arrowright: 'stepForward',
  p: 'propose',
  k: 'crashLeader',
  h: 'heal',
  f: 'fork',
  r: 'contrast',
  m: 'present',
  escape: 'closeMessage',
}

/** A presenter's remote control sends Page Down and Page Up. */
const presenting: Readonly<Record<string, Shortcut>> = {
  ...working,
  ' ': 'next',
  arrowright: 'next',
  pagedown: 'next',
  arrowleft: 'back',
  pageup: 'back',
  escape: 'present',
}

/** What a key does, or the server that it selects. With Shift, Space and the arrows are left to the focused control. */
export function shortcutOf(press: KeyPress, { isPresenting }: { readonly isPresenting: boolean }): Shortcut | number | undefined {
  const key = press.key.toLowerCase()
  if (press.ctrlKey || press.metaKey || press.altKey || (press.shiftKey && /^( |arrow)/.test(key))) return undefined
  return /^[1-9]$/.test(key) ? Number(key) : (isPresenting ? presenting : working)[key]
}
