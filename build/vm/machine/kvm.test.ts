import t from 'tap'
import { adviseOnDevice, adviseOnProbe, type KvmHost } from './kvm.ts'

t.test('each reason for a closed device has its cure', async t => {
  const host: KvmHost = { code: 'ENOENT', cpuFlags: [], isWsl: false, isContainer: false, group: undefined }
  const cases: [Partial<KvmHost>, string][] = [
    [{}, 'turn on VT-x'],
    [{ cpuFlags: ['svm'] }, 'modprobe kvm_amd'],
    [{ cpuFlags: ['vmx'], isContainer: true, code: 'EPERM' }, '--device /dev/kvm'],
    [{ cpuFlags: ['hypervisor'] }, 'nested virtualization'],
    [{ cpuFlags: ['hypervisor'], isWsl: true }, '.wslconfig'],
    [{ code: 'EACCES', group: 'virt' }, 'run `sudo usermod -aG virt $USER`'],
    [{ code: 'EACCES' }, 'sudo chgrp kvm /dev/kvm'],
  ]
  for (const [facts, cure] of cases) t.match(adviseOnDevice({ ...host, ...facts }).cure, cure)
})

t.test('only a failure that will happen again is lasting', async t => {
  t.match(adviseOnProbe({ stderr: '', timeoutMs: 3000 }), { cause: 'within 3 s', isTemporary: true })
  t.equal(adviseOnProbe({ stderr: '', isKilled: true }).isTemporary, true)
  t.equal(adviseOnProbe({ stderr: 'failed to initialize kvm: Cannot allocate memory' }).isTemporary, true)
  t.equal(
    adviseOnProbe({ stderr: 'KVM: entry failed, hardware error 0x7\n', timeoutMs: 3000 }).isTemporary,
    undefined,
  )
})
