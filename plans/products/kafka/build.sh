#!/bin/sh
# Finds Kafka and Java. With the argument `inputs`, prints what identifies them. Otherwise fills this script's
# folder: Kafka's jars, the client, an archive of their classes, and a script `java` that runs any of them.
set -eu

fail() {
    echo "$1" >&2
    exit 1
}

find_jars() {
    home=${KAFKA_HOME:-}
    if [ -z "$home" ] && script=$(command -v kafka-server-start.sh || command -v kafka-server-start); then
        home=$(dirname "$(readlink -f "$script")")/..
    fi
    hint="unpack a release from https://kafka.apache.org/downloads, and set \`KAFKA_HOME\` to its folder"
    [ -n "$home" ] || fail "Kafka 4 is missing; $hint"
    # The layouts of Apache's archive, of Homebrew and of Confluent's packages.
    for jars in "$home/libs" "$home/libexec/libs" "$home/share/java/kafka"; do
        for server in "$jars"/kafka_2.13-*.jar; do
            [ -f "$server" ] || continue
            version=${server##*/kafka_2.13-}
            version=${version%.jar}
            case $version in
            [0-3].*) fail "Kafka 4 is missing: \`$home\` has $version; $hint" ;;
            *) return ;;
            esac
        done
    done
    fail "Kafka 4 is missing: \`$home/libs\` has no \`kafka_2.13-*.jar\`; $hint"
}

find_java() {
    java=$(command -v "${JAVA_HOME:+$JAVA_HOME/bin/}java") ||
        fail "Java is missing; install a JDK 17 or later, such as Debian's \`default-jdk-headless\`"
    java=$(readlink -f "$java")
}

find_jars
find_java
if [ "${1:-}" = inputs ]; then
    LC_ALL=C TZ=UTC stat -L -c '%n %s %Y' "$java" "$jars"/*.jar | cksum
    exit
fi

build=$(dirname "$0")
mkdir "$build/libs" "$build/classes" "$build/training"
cp "$jars"/*.jar "$build/libs"
cd "$build"
echo "$version" >version

# The archive holds only for the same paths in the same order. These are relative, since the folder will move.
class_path=client.jar$(LC_ALL=C && printf ':%s' libs/*.jar)
"$java" -m jdk.compiler/com.sun.tools.javac.Main -nowarn -proc:none -cp "$class_path" -d classes ./*.java ||
    fail "the client cannot be compiled; that needs a JDK 17 or later, not only a JRE"
"$java" -m jdk.jartool/sun.tools.jar.Main --create --file client.jar -C classes .

# A release logs through Log4j. Other sets of jars may have SLF4J's simple logger. The JVM's own warnings must
# stay out of a client's answers.
cat >log4j2.properties <<'END'
appender.console.type = Console
appender.console.name = console
appender.console.target = SYSTEM_ERR
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = [%d] %p %m (%c)%n
rootLogger.level = ${sys:org.slf4j.simpleLogger.defaultLogLevel:-info}
rootLogger.appenderRef.console.ref = console
END
cat >options <<END
-cp $class_path
-Dlog4j2.configurationFile=log4j2.properties
-Dlog4j2.disable.jmx=true
-Xlog:disable
-Xlog:all=warning:stderr
-XX:-UsePerfData
-XX:-UseDynamicNumberOfCompilerThreads
END

# Not every JVM can make an archive. It then only starts more slowly.
if "$java" @options -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:ArchiveClassesAtExit=classes.jsa \
    Training training >training.log 2>&1 && [ -f classes.jsa ]; then
    echo -XX:SharedArchiveFile=classes.jsa >>options
fi
rm -r classes training

ln -s "$java" jvm
cat >java <<'END'
#!/bin/sh
cd "${0%/*}" && exec ./jvm @options "$@"
END
chmod +x java
