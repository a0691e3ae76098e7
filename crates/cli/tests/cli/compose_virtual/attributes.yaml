# Services that must print the same under Docker and in virtual time.
x-job: &job { image: IMAGE, network_mode: none, entrypoint: [/bin/sh, -c] }
services:
  peer: { image: IMAGE, command: redis-server, stop_signal: SIGKILL }
  limited:
    <<: *job
    ulimits: { nofile: { soft: 20, hard: 900 }, core: 0, stack: 4194304 }
    cap_drop: [ALL]
    cap_add: [SETUID]
    command:
      - |
        exec 2>&1
        grep -E 'open files|core file|stack' /proc/self/limits
        (ulimit -n 901) || echo "not above the hard limit"
        (ulimit -Sn 900; /bin/sh -c 'ulimit -n')
        ulimit -n
        paste $$(seq 30 | while read n; do echo /dev/null; done)
        grep CapEff /proc/self/status
        touch /file; chown 70 /file
        timeout 5 cat; echo "reading ends with $$?"
  open-input:
    <<: *job
    stdin_open: true
    command: ['tty; timeout 0.2 cat; echo "reading ends with $$?"']
  terminal:
    <<: *job
    tty: true
    command:
      - |
        tty; echo "$$TERM" | grep .
        for path in /dev/tty /dev/stderr /dev/console; do echo "through $$path" >$$path; done
        timeout --foreground 0.2 cat; echo "reading ends with $$?"
        seq -s , 20000
  retried:
    <<: *job
    deploy: { restart_policy: { condition: on-failure, max_attempts: 5 } }
    command: ['echo start >>/starts; grep -c . /starts | grep 3']
  batches:
    <<: *job
    restart: unless-stopped
    volumes: ["batches:/batches"]
    command: ['echo start >>/starts; if grep -c . /starts | grep 3; then touch /batches/done; exec sleep 600; fi']
  after-batches:
    <<: *job
    restart: always
    volumes: ["batches:/batches"]
    command: ['until test -e /batches/done; do sleep 0.1; done; echo "a job runs once"']
volumes:
  batches: { external: true }
