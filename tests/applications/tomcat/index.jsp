<%@ page session="false" contentType="text/plain" import="java.net.*,java.nio.file.*" %>
<%
// Java services announce themselves under such an address.
URI self = new URI("http", InetAddress.getLocalHost().getHostName(), "/", null);
Path notes = Path.of("/notes/all.txt");
if (request.getMethod().equals("POST")) {
    Files.writeString(notes, request.getParameter("note") + "\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
}
%>
<%= self %>
<%= Files.readString(notes) %>
