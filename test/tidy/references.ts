import { posix } from 'node:path'
import type { Source } from './sources.ts'

/** A page below docs/, and headings in it: `docs/protocols/etcd.md, "Watches" and "Errors"`. */
const REFERENCE = /\b(docs\/[\w./-]+\.md)((?:(?:,| and)\s(?:\s*(?:\*|\/\/|#)\s)?\s*"[^"]+")*)/g
/** A numbered section of a specification that nobody finds here; RFCs and papers have theirs. */
const NUMBERED = /\b(?:spec|specification|[\w-]+\.md)\s(?:\s*\*\s)?(?:§|fleet\b|[a-z]\.\d|[A-Z]\d)/g
const CODE_COMMENT = /^\s*(?:\/\/|\/?\*).*|\s\/\/\s.*/
const HASH_COMMENT = /(?:^|\s)#\s.*/
const CODE_FILE = /\.m?[jt]s$/
const DATA_FILE = /\.(json|md)$/
const LINK = /\]\(<?([^)\s>]*)>?\)/g
const SCHEME = /^[a-z][a-z0-9+.-]*:/i
/** A source that a page or a comment names, such as `member/clock.ts`: the end of its path will do. */
const NAMED_SOURCE = /`((?:[\w#.-]+\/)+[\w.-]+\.ts)`/g

/**
 * `checkReferences` reports references that lead nowhere: from comments to sources, pages below docs/ and headings, and
 * from Markdown pages to files, headings and sources.
 */
export function checkReferences(sources: readonly Source[]): string[] {
  const pages = new Map(sources.filter(isPage).map(({ path, text }) => [path, headingsOf(text)]))
  const paths = new Set(sources.flatMap(({ path }) => withFolders(path)))
  return sources.flatMap(source =>
    isPage(source) ? checkLinks(source, pages, paths) : checkComments(source, pages, paths),
  )
}

function checkComments(
  { path, text }: Source,
  pages: ReadonlyMap<string, readonly string[]>,
  paths: ReadonlySet<string>,
): string[] {
  if (DATA_FILE.test(path)) return []
  const problems: string[] = []
  const comments = commentsOf(path, text)
  const place = (at: number): string => `${path}:${comments.slice(0, at).split('\n').length}`
  for (const { index, 0: cited } of comments.matchAll(NUMBERED))
    problems.push(`${place(index)} cites ${cited}; name a page below docs/ and a heading`)
  for (const { index, 1: page, 2: quoted } of comments.matchAll(REFERENCE)) {
    const headings = pages.get(page!)
    if (headings === undefined) problems.push(`${place(index)} names ${page}, which is not there`)
    for (const [, raw] of quoted!.matchAll(/"([^"]+)"/g)) {
      const heading = raw!.replaceAll(/\s*\n\s*(?:\*|\/\/|#)?\s*/g, ' ')
      if (headings?.includes(heading) === false)
        problems.push(`${place(index)} names "${heading}", which is not a heading of ${page}`)
    }
  }
  return [...problems, ...checkNames(path, comments, paths)]
}

function checkLinks(
  { path, text }: Source,
  pages: ReadonlyMap<string, readonly string[]>,
  paths: ReadonlySet<string>,
): string[] {
  const problems: string[] = []
  const prose = proseOf(text)
  for (const { index, 1: link } of prose.matchAll(LINK)) {
    if (SCHEME.test(link!)) continue
    const [file = '', anchor] = decodeURI(link!).split('#')
    const target = file === '' ? path : posix.join(posix.dirname(path), file).replace(/\/$/, '')
    const place = `${path}:${prose.slice(0, index).split('\n').length}`
    if (!paths.has(target)) problems.push(`${place} links to ${target}, which is not there`)
    else if (anchor !== undefined && !anchorsOf(pages.get(target) ?? []).includes(anchor))
      problems.push(`${place} links to #${anchor}, which is not a heading of ${target}`)
  }
  return [...problems, ...checkNames(path, prose, paths)]
}

function checkNames(path: string, prose: string, paths: ReadonlySet<string>): string[] {
  const problems: string[] = []
  for (const { index, 1: name } of prose.matchAll(NAMED_SOURCE)) {
    const end = `/${name!.replace(/^#lib\//, 'daemons/lib/')}`
    if (/\bNAME\b/.test(name!) || [...paths].some(one => `/${one}`.endsWith(end))) continue
    problems.push(`${path}:${prose.slice(0, index).split('\n').length} names ${name}, which is not there`)
  }
  return problems
}

function isPage({ path }: Source): boolean {
  return path.endsWith('.md')
}

function withFolders(path: string): string[] {
  const names = path.split('/')
  return names.map((_, at) => names.slice(0, at + 1).join('/'))
}

/** The comments alone, each on its line. */
function commentsOf(path: string, text: string): string {
  const comment = CODE_FILE.test(path) ? CODE_COMMENT : HASH_COMMENT
  return text
    .split('\n')
    .map(line => comment.exec(line)?.[0] ?? '')
    .join('\n')
}

/** A page without its blocks of code, where `#` begins a comment and brackets mean something else. */
function proseOf(text: string): string {
  return text.replaceAll(/^```.*?^```/gms, block => block.replaceAll(/[^\n]/g, ''))
}

function headingsOf(text: string): string[] {
  return [...proseOf(text).matchAll(/^#{1,6} +(.+?) *#*$/gm)].map(([, heading]) =>
    heading!.replaceAll('`', ''),
  )
}

/** `anchorsOf` returns the anchors of headings in rendered Markdown. The second of two equal ones gets a number. */
function anchorsOf(headings: readonly string[]): string[] {
  const seen = new Map<string, number>()
  return headings.map(heading => {
    const anchor = heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(/\s/g, '-')
    const count = seen.get(anchor) ?? 0
    seen.set(anchor, count + 1)
    return count === 0 ? anchor : `${anchor}-${count}`
  })
}
