/** Builds the site's sidebar from the manual's index. */

export interface SidebarItem {
  readonly text: string
  readonly link?: string
  readonly collapsed?: boolean
  readonly items?: readonly SidebarItem[]
}

/** A group for each heading, nested as the headings are, and an entry for each list item that starts with a link. */
export function sidebarOf(markdown: string, linkOf: (path: string) => string, level = 2): SidebarItem[] {
  const [own = '', ...sections] = markdown.split(new RegExp(`^#{${level}} `, 'm'))
  const entries = [...own.matchAll(/^ *- \[(.+?)\]\(([^)#]+)\)/gm)].map(([, text, path]) => ({
    text: text!,
    link: linkOf(path!),
  }))
  const groups = sections.map((section) => ({
    text: section.split('\n')[0]!,
    collapsed: true,
    items: sidebarOf(section, linkOf, level + 1),
  }))
  return [...entries, ...groups.filter(({ items }) => items.length > 0)]
}
