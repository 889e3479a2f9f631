//! Notifications by email, through a server with greylisting and a content filter.

use anyhow::ensure;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc;
use weft_tests::Cluster;

struct MailServer {
    /// One recipient is deferred until another has got a message.
    has_delivered: bool,
    /// Gets each recipient with the text.
    delivered: mpsc::Sender<(String, String)>,
}

impl MailServer {
    fn serve(&mut self, mut stream: &TcpStream) -> io::Result<()> {
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        let mut recipients = Vec::new();
        stream.write_all(b"220 mail.test\r\n")?;
        while let Some(line) = lines.next() {
            let status = match line.strip_prefix("RCPT TO:") {
                Some("<closed@a.test>") => 550,
                Some("<grey@a.test>") if !self.has_delivered => 451,
                Some(to) => {
                    recipients.push(to.to_owned());
                    250
                }
                None if line == "DATA" => {
                    stream.write_all(b"354 go on\r\n")?;
                    self.take(
                        &recipients,
                        &lines.by_ref().take_while(|it| it != ".").collect::<String>(),
                    )
                }
                None => 250,
            };
            write!(stream, "{status} mail.test\r\n")?;
        }
        Ok(())
    }

    fn take(&mut self, recipients: &[String], text: &str) -> u16 {
        if text.contains("lottery") {
            return 554;
        }
        self.has_delivered = true;
        for to in recipients {
            _ = self.delivered.send((to.clone(), text.to_owned()));
        }
        250
    }
}

#[test]
fn each_open_mailbox_gets_an_alert_once_despite_a_deferral_and_refused_logs() -> anyhow::Result<()>
{
    let cluster = Cluster::start("email", 1, 0)?;
    let weft =
        |line: &str| cluster.first_manager().weft_ok(&line.split_whitespace().collect::<Vec<_>>());
    let listener =
        cluster.client.netns().run(|| TcpListener::bind((cluster.client.addr(), 0)))??;
    let (addr, (delivered, inbox)) = (listener.local_addr()?, mpsc::channel());
    std::thread::spawn(move || {
        let mut server = MailServer { has_delivered: false, delivered };
        listener.incoming().flatten().for_each(|stream| drop(server.serve(&stream)));
    });
    weft(&format!(
        "notify add mail smtp://{addr}?tls=off --logs --development-delay 2s --from weft@a.test \
         --to ann@a.test --to grey@a.test --to closed@a.test"
    ))?;
    weft("service create -d --name pay --restart-condition none -- ls /lottery")?;
    let mut told = Vec::new();
    cluster.wait("an empty outbox", || {
        let listed = cluster.query_json(&["notify", "ls", "--format", "json"]).ok()?;
        told.extend(
            inbox.try_iter().filter(|(_, text)| text.contains("Service pay")).map(|(to, _)| to),
        );
        (told.len() >= 2 && listed[0]["waiting"] == 0).then_some(())
    })?;
    ensure!(told == ["<ann@a.test>", "<grey@a.test>"], "{told:?}");
    cluster.down()
}
