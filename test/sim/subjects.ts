import { memberSubject } from './member/subject.ts'
import { raftSubject, walSubject } from './raft/subject.ts'
import type { SubjectMaker } from './subject.ts'
import { v3Subject } from './v3/subject.ts'

/** `SUBJECTS` lists the implementations that can be simulated, by their names on the command line. */
export const SUBJECTS: Readonly<Record<string, SubjectMaker>> = {
  member: memberSubject,
  v3: v3Subject,
  wal: walSubject,
  raft: raftSubject,
}
