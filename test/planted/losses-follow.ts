import { edits, type Mistake } from '../lib/planted/bug.ts'

const FOLLOW = 'daemons/apps/backup/follow'
const [READER, HOST] = ['test/apps/follow/wal', 'test/apps/follow/follower']

function mistake(name: string, file: string, test: string, from: string, to: string): Mistake {
  return { name, test: `${test}.test.ts`, edits: edits(`${FOLLOW}/${file}.ts`, [from, to]) }
}

/** Mistakes that lose PostgreSQL's log, lay a wrong one over a backup, or let a container reach the machine. */
export const FOLLOW_LOSSES: readonly Mistake[] = [
  mistake(
    'a torn record of the log passes',
    'wal',
    READER,
    "if (crc32c(crc, header, 0, CRC_AT) !== header.readUInt32LE(CRC_AT)) return 'end'",
    '',
  ),
  mistake("a record of a segment's former life passes", 'wal', READER, 'previous !== last', 'false'),
  mistake('a page of the log passes at any address', 'wal', READER, 'addressOf(page) === address', 'true'),
  mistake(
    'segments are found by their names only',
    'host/segments',
    HOST,
    '(await this.#search(start))',
    'undefined',
  ),
  mistake('a gap in the log goes unseen', 'host/tail', HOST, 'cursor.at <= checkpoint', 'false'),
  mistake('a stream outlasts a new start', 'host/tail', HOST, 'await this.#requireSameRun(isMinimal)', ''),
  mistake('the log of another history is laid', 'host/overlay', HOST, ' && a.crc === b.crc', ''),
  mistake(
    'a log is laid over a database that is shut down',
    'host/overlay',
    HOST,
    "control.state === 'stopped'",
    'false',
  ),
  mistake(
    'a backup drops the log that follows it',
    'files',
    HOST,
    'begun < newest.number',
    'begun <= newest.number',
  ),
  mistake('a link in pg_wal is followed', 'host/folder', HOST, 'O_PATH | O_NOFOLLOW', 'O_PATH'),
  mistake(
    'a frame is acknowledged before it is on disk',
    'host/appender',
    `${FOLLOW}/host/appender`,
    'this.#isDirty ? frames : this.#frames',
    'this.#frames',
  ),
  mistake(
    'a frame is freed before it is sent',
    'host/sender',
    `${FOLLOW}/host/sender`,
    'body.writableLength + body.readableLength + input.socket.writableLength === 0',
    'true',
  ),
]
