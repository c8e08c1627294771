import type { ComponentChildren } from 'preact'

interface Labelled {
  readonly children: ComponentChildren
  readonly onUse: () => void
}

export function Button({ children, onUse, isOff = false, kind }: Labelled & { isOff?: boolean; kind?: string }) {
  // Unlike `disabled`, `aria-disabled` lets a button keep the keyboard's focus.
  return (
    <button type="button" class={kind} aria-disabled={isOff} onClick={isOff ? undefined : onUse}>
      {children}
    </button>
  )
}

export function Switch({ children, onUse, isOn }: Labelled & { isOn: boolean }) {
  return (
    <label>
      <input type="checkbox" checked={isOn} onChange={onUse} /> {children}
    </label>
  )
}

interface ChoiceProps {
  readonly label: string
  readonly value: number
  readonly options: readonly (readonly [value: number, text: string])[]
  readonly onChoose: (value: number) => void
}

export function Choice({ label, value, options, onChoose }: ChoiceProps) {
  return (
    <select aria-label={label} value={String(value)} onChange={(event) => onChoose(Number(event.currentTarget.value))}>
      {options.map(([each, text]) => (
        <option key={each} value={String(each)}>
          {text}
        </option>
      ))}
    </select>
  )
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`
}

/** Steps around the colour wheel by the golden angle, so that neighbouring terms differ clearly. */
export function termColour(term: number): Record<string, string> {
  return { '--term': term === 0 ? 'var(--muted)' : `oklch(var(--lightness) 0.13 ${(122 + term * 137.5) % 360})` }
}
