// Scripts for containers, to run on a machine.

/** A web server whose page is the address of its client. */
export const WEB_FILES = `mkdir -p /var/www/cgi-bin
printf '#!/bin/sh\\necho\\necho $REMOTE_ADDR\\n' > /var/www/cgi-bin/index.cgi; chmod +x /var/www/cgi-bin/index.cgi`

/** `web` starts that server in a container, and prints the container's address. */
export function web(name: string, flags = ''): string {
  const run = `docker run -d --init --name ${name} -v /var/www:/www ${flags} busybox httpd -f -p 0.0.0.0:80 -h /www`
  return `said=$(${run} 2>&1) || { echo "$said"; exit 1; }
    docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' ${name}`
}

/** `within` runs a program of the machine in a container's network, which is quicker than `docker exec`. */
export function within(container: string, command: string): string {
  return `nsenter -n -t $(docker inspect -f '{{.State.Pid}}' ${container}) ${command}`
}

/** `get` prints a page, or `refused`, or `dropped` if the connection gets no answer. */
export function get(url: string, connectSeconds = 5): string {
  const curl = `curl -s --connect-timeout ${connectSeconds} ${url}`
  return `sh -c '${curl}; case $? in 0) ;; 7) echo refused;; 28) echo dropped;; *) echo failed;; esac'`
}

/** `lookUp` prints the addresses of a name on one line, in order, as the machine's programs get them. */
export function lookUp(name: string): string {
  return `getent ahostsv4 ${name} | awk '{ print $1 }' | sort -u | xargs`
}
