import t from 'tap'
import { adviceOn } from './advice.ts'

const TEXT = `#!/bin/sh
NAMEFILE=/etc/demo/name
OWNER="demo"
db_input critical demo/question || true
db_go
adduser --system --home /var/lib/demo "$OWNER" >/dev/null 2>&1
addgroup --system disk
chmod 600 $NAMEFILE
cat <<EOF > /etc/default/demo
EOF
echo failed >&2
mkdir -p /run/demo/upgrade /var/lib/demo/ "$UNKNOWN"
cp /etc/demo/old /etc/demo/old.dpkg-bak
mv /etc/demo/nodes /var/lib/demo/nodes
update-initramfs -u
update-alternatives --install /usr/bin/demo demo /usr/bin/demo.real 40
setcap cap_net_raw+ep /usr/bin/demo.real
`

t.test('the work of scripts, as things to do', async t => {
  const advise = supplied => adviceOn([{ package: 'demo', text: TEXT }], 'tools', supplied)
  t.strictSame(advise('disk'), [
    'demo would add the account demo: put it into image/extensions/tools/usr/lib/sysusers.d/tools.conf, and its number into image/accounts.json',
    'demo would set up /etc/demo/name, /var/lib/demo, /etc/default/demo: if it is needed, add a line to image/extensions/tools/usr/lib/tmpfiles.d/tools.conf, or write it in cloud-config',
    'demo would link /usr/bin/demo to /usr/bin/demo.real: add the link to image/extensions/tools, or use the target',
    'demo would give capabilities to /usr/bin/demo.real: run it as root',
  ])
  const all =
    'disk\nu demo 901\nd /var/lib/demo\nf /etc/demo/name\n/etc/default/demo /usr/bin/demo /usr/bin/demo.real'
  t.strictSame(advise(all), [], 'nothing that the recipe does')
})
