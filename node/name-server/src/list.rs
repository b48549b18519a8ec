//! Answers `GET /rocketmq/nsaddr` with the addresses of the name servers, as clients without a fixed address ask for
//! them.

/// First bytes of such a request. As the length of a frame they would be over a gigabyte.
pub(crate) const METHOD: &[u8] = b"GET ";

/// Clients append the name of their unit, or replace `nsaddr` with a name of their own.
const PATH: &str = "/rocketmq/";

const MAXIMUM_HEADERS: usize = 32;

/// The response, or `None` while the request is incomplete.
pub(crate) fn respond(received: &[u8], addresses: &[String]) -> Option<Vec<u8>> {
    let mut headers = [httparse::EMPTY_HEADER; MAXIMUM_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    let (status, body): (&[u8], _) = match request.parse(received) {
        Ok(httparse::Status::Partial) => return None,
        Ok(_) if request.path.is_some_and(|path| path.starts_with(PATH)) => (b"200 OK", addresses.join(";") + "\n"),
        Ok(_) => (b"404 Not Found", String::new()),
        Err(_) => (b"400 Bad Request", String::new()),
    };
    let headers = b"\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: ";
    let length = body.len().to_string();
    Some([b"HTTP/1.1 ", status, headers, length.as_bytes(), b"\r\n\r\n", body.as_bytes()].concat())
}
